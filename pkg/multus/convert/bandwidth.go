// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"strconv"

	apiresource "k8s.io/apimachinery/pkg/api/resource"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// readBandwidth reads the plugin bandwidth. Its rates have the network's unit and directions.
func (a *attachment) readBandwidth(f *fields) {
	if capabilities := f.child("capabilities"); capabilities.flag("bandwidth") {
		capabilities.dropped("bandwidth", "a pod's own limits apply only to eth0; set the network's bandwidth")
	}
	if f.has("shapedSubnets") || f.has("unshapedSubnets") {
		f.ignore(f.keys()...)
		f.dropped("", "a network's bandwidth limit applies to all subnets")
		return
	}
	rate := func(direction string) *apiresource.Quantity {
		key := direction + "Rate"
		text := f.rawText(key)
		hasBurst := f.has(direction + "Burst")
		bits, err := strconv.ParseInt(text, 10, 64)
		switch {
		case text == "" || text == "0":
			return nil
		case err != nil || bits < 1e3 || bits > 1e15:
			f.dropped(key, "a network's limit is 1k to 1P bits per second")
			return nil
		case hasBurst:
			f.changed(direction+"Burst", "the driver derives the burst from the rate")
		}
		return apiresource.NewQuantity(bits, apiresource.DecimalSI)
	}
	if b := (v2alpha1.NetworkBandwidth{Egress: rate("egress"), Ingress: rate("ingress")}); b.String() != "" {
		a.spec.Bandwidth = &b
	}
}

const (
	bypassesLimit = "RDMA and vfio-pci bypass a limit"
	limitsDiffer  = "definitions with one subnet share a network, which has one limit for all pods"
)

func (a *attachment) dropBandwidth(why string) {
	if a.spec.Bandwidth != nil {
		a.spec.Bandwidth = nil
		a.source.notef("not carried: the plugin bandwidth; %s", why)
	}
}

// dropUnequalBandwidths removes the limits that would split the attachments of one subnet into conflicting networks.
func dropUnequalBandwidths(attachments []*attachment) {
	for again := true; again; { // An attachment with two subnets passes the removal on.
		again = false
		first := map[string]*attachment{}
		for _, a := range attachments {
			for _, s := range a.subnets {
				key := fmt.Sprint(a.spec.Vlan, s.cidr)
				if other := first[key]; other == nil {
					first[key] = a
				} else if other.spec.Bandwidth.String() != a.spec.Bandwidth.String() {
					a.dropBandwidth(limitsDiffer)
					other.dropBandwidth(limitsDiffer)
					again = true
				}
			}
		}
	}
}
