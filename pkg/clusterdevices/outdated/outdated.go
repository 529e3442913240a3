// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package outdated finds the settings in which a pod differs from its network. A prepared device keeps the settings
// that it was prepared with, and its record in the claim's status has them.
package outdated

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
)

type networkSpec = v2alpha1.CiliumNetworkDriverNetworkSpec

// Device is a device in the allocation of a claim.
type Device struct {
	Claim *resourceapi.ResourceClaim
	// Driver, Pool, Name and Share are as in the allocation. Share is empty for a device that is not shared.
	Driver, Pool, Name, Share string
	// IsVirtualMachine is true if the device's pod is known to run a virtual machine.
	IsVirtualMachine bool
	// Pod is nil if the caller has not read it.
	Pod *corev1.Pod
}

// Differences returns each setting in which a prepared device differs from its network, and what follows from them.
func Differences(d Device, network *v2alpha1.CiliumNetworkDriverNetwork, known Cluster) (found List) {
	r, request := d.read()
	if r.Joined == nil || r.BondMember > 0 {
		return nil
	}
	if !admits(network, d.Claim.Namespace, known) {
		found = append(found, Difference{FailsAfterReboot: true, Recreated: Fails,
			Text: "the network's namespaceSelector no longer admits its namespace, so " + noReboot +
				", and " + noRestart})
	}
	node, pool, _ := strings.Cut(d.Pool, "/")
	spec, ifName, err := netsettings.OnPool(&network.Spec, pool)
	if err != nil {
		found = append(found, Difference{FailsAfterReboot: true, Text: fmt.Sprintf(
			"its device is of the pool %s, which the network's pools or rails no longer list, so %s", pool, noReboot)})
		return append(found, d.notServed(found, network, known)...)
	}
	wanted := netsettings.Of(spec)
	wanted.RailIfName = ifName
	if r.Joined.VLAN != wanted.VLAN {
		found = append(found, differing(
			fmt.Sprintf("it is %s, but the network is now %s", inVLAN(r.Joined.VLAN), inVLAN(wanted.VLAN)))...)
	}
	r.ignoreWhatIsNotApplied(wanted)
	had := d.fieldsOf(*r.Joined, r.addressHolder())
	now := d.fieldsOf(*wanted, d.addressHolder(r, spec))
	allocated, class := d.classSettings(request, network)
	had.add("deviceClass", allocated)
	now.add("deviceClass", class)
	addresses := addressing{r, &network.Spec, spec, func() labels.Set { return known.OfNode(node) }}
	found = slices.Concat(found, differing(compare(had, now)...), differing(addresses.differences()...),
		ClassRefusal(d, known), d.deviceRefusal(r, spec, known), d.macRefusal(r, request, spec),
		addresses.refusals(func() string { return d.rule(known) }))
	// A running pod follows the limit, and can have an MTU of its own. Those differ only if the device cannot have
	// them.
	if len(found) > 0 || r.Joined.Bandwidth != wanted.Bandwidth || r.Joined.MTU != int(spec.MTU) {
		found = append(found, d.newFit(r, request, network, spec, known).differences()...)
	}
	return append(found, d.notServed(found, network, known)...)
}

// isNamedAfter reports whether an interface has the rail's name, which a claim's further devices get with a number.
func isNamedAfter(ifName, rail string) bool {
	return ifName == rail || strings.TrimRight(ifName, "0123456789") == rail+"-"
}

func admits(network *v2alpha1.CiliumNetworkDriverNetwork, namespace string, known Cluster) bool {
	if s := network.Spec.NamespaceSelector; s != nil && len(s.MatchLabels)+len(s.MatchExpressions) == 0 {
		return true
	}
	set := known.OfNamespace(namespace)
	return set == nil || netpolicy.Selects(network, set)
}

func inVLAN(id int) string {
	if id == 0 {
		return "untagged"
	}
	return fmt.Sprint("in VLAN ", id)
}

// read returns the device's record and its request. The record is zero if the device is not prepared.
func (d Device) read() (prepared record, request string) {
	for _, s := range d.Claim.Status.Devices {
		if s.Driver == d.Driver && s.Pool == d.Pool && s.Device == d.Name && ptr.Deref(s.ShareID, "") == d.Share &&
			!slices.ContainsFunc(s.Conditions, isNotPrepared) {
			prepared = newRecord(claimdevices.ReadRecord(&s))
		}
	}
	for _, r := range d.Claim.Status.Allocation.Devices.Results {
		if r.Driver == d.Driver && r.Pool == d.Pool && r.Device == d.Name && string(ptr.Deref(r.ShareID, "")) == d.Share {
			request = r.Request
		}
	}
	return prepared, request
}

func isNotPrepared(c metav1.Condition) bool { return c.Reason == claimdevices.ReasonNotPrepared }
