// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/manifest"
	"github.com/cilium/networkdriver/internal/multus"
)

// readOthers reads the objects that are not converted. Their networks annotations have what a
// NetworkAttachmentDefinition lacks: the members of a bond, and the subnets of static addresses.
func (c *converter) readOthers(objects []manifest.Object) {
	slices.SortStableFunc(objects, func(a, b manifest.Object) int {
		return cmp.Compare(c.nameOf(a).String(), c.nameOf(b).String())
	})
	ignored := map[string]int{}
	members := map[*attachment][]*attachment{}
	for _, o := range objects {
		annotations := findAnnotations(o.Content)
		if len(annotations) == 0 {
			ignored[cmp.Or(o.Text("kind"), "without a kind")]++
			continue
		}
		s := c.newSource(describe(o))
		for _, text := range annotations {
			c.readAnnotation(s, text, cmp.Or(c.nameOf(o).Namespace, metav1.NamespaceDefault), members)
		}
		c.general["Pods keep their annotation. They need the Helm value multusAnnotations.enabled."] = true
	}
	for _, a := range c.attachments {
		if a.plugin == pluginBond {
			c.adoptMembers(a, members[a])
		}
	}
	var counts []string
	for _, kind := range slices.Sorted(maps.Keys(ignored)) {
		counts = append(counts, fmt.Sprintf("%d %.64s", ignored[kind], kind))
	}
	if len(counts) > 0 {
		c.general["Other objects are ignored: "+strings.Join(counts, ", ")+"."] = true
	}
}

// findAnnotations returns the networks annotations at any depth, so that it finds the annotations in the pod template
// of any kind.
func findAnnotations(value any) (found []string) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			found = append(found, findAnnotations(item)...)
		}
	case map[string]any:
		if text, isText := value[multus.NetworksAnnotation].(string); isText {
			return []string{text}
		}
		for _, key := range slices.Sorted(maps.Keys(value)) {
			found = append(found, findAnnotations(value[key])...)
		}
	}
	return found
}

func (c *converter) readAnnotation(s *source, text, namespace string, members map[*attachment][]*attachment) {
	selections, err := multus.ParseNetworks(text, namespace)
	if err != nil {
		s.notef("the webhook will refuse the annotation %s: %v", multus.NetworksAnnotation, err)
	}
	byInterface := map[string]*attachment{}
	for _, selection := range selections {
		name := selection.Network
		a := c.attachments[name]
		if a == nil && name.Namespace == namespace {
			name.Namespace = "" // kubectl will put both objects into the same namespace.
			a = c.attachments[name]
		}
		if selection.DefaultRoute {
			s.notef("changed: its default route on %s needs the Helm value clusterCIDRs", selection.Interface)
		}
		if a == nil || a.source.failed() {
			s.notef("its network %s is not among the converted ones", selection.Network)
			continue
		}
		byInterface[selection.Interface] = a
		for _, text := range selection.IPs {
			if address, err := netip.ParsePrefix(text); err == nil {
				a.podIPs = append(a.podIPs, address)
			}
		}
	}
	for _, selection := range selections {
		if bond := byInterface[selection.Interface]; bond != nil {
			for _, link := range bond.bondLinks {
				if member := byInterface[link]; member != nil && !slices.Contains(members[bond], member) {
					members[bond] = append(members[bond], member)
				}
			}
		}
	}
}

// adoptMembers gives a bond the VLAN and the VF settings of its members, because its claim configures them all.
func (c *converter) adoptMembers(bond *attachment, members []*attachment) {
	if len(members) == 0 {
		bond.source.notef("changed: the bond needs the VLAN and the VF settings of its members; " +
			"to have them copied, include a pod and the members' networks in the input")
		return
	}
	first := members[0].spec
	bond.spec.Vlan, bond.spec.VlanPriority, bond.spec.VlanProtocol = first.Vlan, first.VlanPriority, first.VlanProtocol
	bond.spec.VF = first.VF
	port := func(s v2alpha1.CiliumNetworkDriverNetworkSpec) []any {
		return []any{s.Vlan, s.VlanPriority, s.VlanProtocol, s.VF}
	}
	for _, m := range members {
		r := c.resources[c.findResource(m.resourceName)]
		switch {
		case !reflect.DeepEqual(port(m.spec), port(first)):
			bond.source.failf("its members %s and %s differ in their VLAN or VF settings; make them equal",
				members[0].name.Name, m.name.Name)
		case m.plugin != pluginSRIOV && m.plugin != pluginHostDevice || r != nil && (r.rdma || r.driver != ""):
			bond.source.failf("its member %s must be a VF or a NIC, without isRdma or vfio-pci", m.name.Name)
		case m.ipam != "" || m.spec.MTU != 0 || m.spec.Interface != nil || m.parameters.MAC != "":
			bond.source.notef("changed: the addresses, MTU and tuning of its member %s do not apply in the bond",
				m.name.Name)
		}
	}
}
