// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package limits is how the operator tells an agent that the bandwidth limit of a network has changed.
//
// An agent does not watch a network, whose status changes with every pod of the cluster. The operator lists the limits
// of a node's networks in an annotation of the NodeConfig. The agent reads a network only while one of its own pods has
// another limit than that. The network decides, because the annotation is stale while the operator is down.
package limits

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Annotation has a value such as "lan=10000000/0 storage=0/500000". A network without a limit is not listed.
const Annotation = "networkdriver.cilium.io/bandwidth-limits"

// Rates are in bits per second. A direction without a limit has 0.
type Rates struct{ Egress, Ingress uint64 }

// Format returns the annotation's value for the limits of networks.
func Format(byNetwork map[string]Rates) string {
	var words []string
	for _, network := range slices.Sorted(maps.Keys(byNetwork)) {
		words = append(words, fmt.Sprintf("%s=%d/%d", network, byNetwork[network].Egress, byNetwork[network].Ingress))
	}
	return strings.Join(words, " ")
}

// Parse is the reverse of [Format]. It skips what it cannot read.
func Parse(value string) map[string]Rates {
	byNetwork := map[string]Rates{}
	for word := range strings.FieldsSeq(value) {
		var r Rates
		network, rates, _ := strings.Cut(word, "=")
		if _, err := fmt.Sscanf(rates, "%d/%d", &r.Egress, &r.Ingress); err == nil {
			byNetwork[network] = r
		}
	}
	return byNetwork
}
