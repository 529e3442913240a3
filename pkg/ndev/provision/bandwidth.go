// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"fmt"
	"regexp"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// maxLimitLength keeps a long input out of the errors. The API has the same limit for a rate.
const maxLimitLength = 64

// hugeExponent matches a quantity that is out of range, and that could take minutes to parse or to print.
var hugeExponent = regexp.MustCompile(`[eE][-+]?0*[1-9][0-9]{2}`)

// setBandwidth replaces the network's limits with those of [Settings.Bandwidth].
func setBandwidth(spec *networkSpec, texts []string) error {
	if texts == nil {
		return nil
	}
	var limits v2alpha1.NetworkBandwidth
	for _, text := range texts {
		if len(text) > maxLimitLength {
			return fmt.Errorf("a limit has more than %d characters; write a rate such as 100M", maxLimitLength)
		}
		if hugeExponent.MatchString(text) {
			return fmt.Errorf("%q must be 1k to 1P bits per second, such as 100M", text)
		}
		direction, value, isOneWay := strings.Cut(strings.TrimSpace(text), "=")
		if !isOneWay {
			value = direction
		}
		rate, err := resource.ParseQuantity(value)
		isEgress := !isOneWay || direction == "egress"
		isIngress := !isOneWay || direction == "ingress"
		switch {
		case err != nil || (!isEgress && !isIngress):
			return fmt.Errorf("%q is not a rate in bits per second such as 100M, egress=100M or ingress=1G", text)
		case (isEgress && limits.Egress != nil) || (isIngress && limits.Ingress != nil):
			return fmt.Errorf("%q is a second limit for one direction; give each only once", text)
		}
		if isEgress {
			limits.Egress = &rate
		}
		if isIngress {
			limits.Ingress = &rate
		}
	}
	spec.Bandwidth = nil
	if len(texts) > 0 {
		spec.Bandwidth = &limits
	}
	return nil
}
