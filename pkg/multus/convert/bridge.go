// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"fmt"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

const maxVLAN, maxTrunkItems = 4094, 128

// bridgePort is the claim parameter of that name.
type bridgePort struct {
	Trunk      []string `json:"trunk,omitempty"`
	Isolated   bool     `json:"isolated,omitempty"`
	SpoofCheck bool     `json:"spoofCheck,omitempty"`
	Hairpin    bool     `json:"hairpin,omitempty"`
}

// readBridge reads the plugin bridge.
func (a *attachment) readBridge(f *fields) {
	hasIPAM := !isEmpty(valueAt(f.get("ipam"), "type"))
	for _, key := range []string{"isGateway", "isDefaultGateway", "ipMasq"} {
		if f.flag(key) && hasIPAM {
			f.fail(key, "the driver gives a node no gateway address and does not masquerade; "+
				"configure that on the nodes, and remove the field")
		}
	}
	f.ignore("forceAddress", "ipMasqBackend")
	a.setParent(devicekind.Bridge, cmp.Or(f.text("bridge"), "cni0"), "")
	// The resource of KubeVirt's bridge marker stands for the nodes that have the bridge already.
	a.ownPool.createsBridge = a.resourceName == ""
	a.spec.Vlan = f.number("vlan")
	a.parameters.BridgePort = bridgePort{
		Trunk: readTrunk(f), Isolated: f.flag("portIsolation"), SpoofCheck: f.flag("macspoofchk"),
		Hairpin: f.flag("hairpinMode"),
	}
	if a.spec.Vlan != 0 || f.has("vlanTrunk") {
		a.source.advise("The agent does not change a bridge that exists, so turn on its vlan_filtering for VLANs.")
	}
	if f.flag("preserveDefaultVlan") && a.spec.Vlan > 1 {
		f.dropped("preserveDefaultVlan", "a port in a VLAN gets no frames of VLAN 1")
	}
	if f.flag("promiscMode") {
		f.dropped("promiscMode", "the agent does not make the bridge promiscuous")
	}
	if f.flag("enabledad") && hasIPAM {
		a.link().SysctlIPv6 = &v2alpha1.Sysctls{"accept_dad": "1"}
	}
	if f.flag("disableContainerInterface") {
		if hasIPAM {
			f.fail("disableContainerInterface", "cannot be combined with ipam; remove one of them")
		}
		a.link().SysctlIPv6 = &v2alpha1.Sysctls{"disable_ipv6": "1"}
		f.changed("disableContainerInterface", "the interface is up, but has no IPv6 and so sends nothing")
	}
}

func readTrunk(f *fields) (trunk []string) {
	for _, item := range f.children("vlanTrunk") {
		for _, keys := range [][2]string{{"id", "id"}, {"minID", "maxID"}} {
			switch first, last := item.number(keys[0]), item.number(keys[1]); {
			case !item.has(keys[0]) && !item.has(keys[1]):
			case first < 1 || last < first || last > maxVLAN:
				item.fail("", "needs an id, or a minID and a maxID, from 1 to %d", maxVLAN)
			case first == last:
				trunk = append(trunk, fmt.Sprint(first))
			default:
				trunk = append(trunk, fmt.Sprintf("%d-%d", first, last))
			}
		}
	}
	if len(trunk) > maxTrunkItems {
		f.fail("vlanTrunk", "has more than %d items; write ranges", maxTrunkItems)
	}
	return trunk
}
