// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

// maxLiveConfig limits the work that a tenant's NAD can cause.
const maxLiveConfig = 64 << 10

// maxLiveNotes limits what the operator keeps about a NAD. An event has no space for more.
const maxLiveNotes = 32

// Definition is one NetworkAttachmentDefinition, converted for the DeviceClasses that a cluster already has.
type Definition struct {
	// Network is nil if the template needs none. Its namespaceSelector is left to the caller.
	Network *v2alpha1.CiliumNetworkDriverNetworkSpec
	// Notes name the fields that are not carried or change their meaning. They quote the input unescaped.
	Notes []string
	// Sharing is the result that [Convert] has if another NAD uses the same subnets. Its template has the routes and the
	// MTU. It is nil without subnets.
	Sharing *Definition
	// Sliced is the result of [Convert] for routed node slices, or nil. Only an administrator's network has this form,
	// because the routers must learn the nodes' prefixes.
	Sliced *Definition

	converter  *converter
	attachment *attachment
	className  string
	// classHasRDMA is true if that class grants RDMA.
	classHasRDMA bool
}

// NewDefinition converts a NAD, which gets devices only from the given classes. The classes also name the driver.
func NewDefinition(nad manifest.Object, classes []resourceapi.DeviceClass, options Options) (*Definition, error) {
	if len(nad.Text("spec", "config")) > maxLiveConfig {
		return nil, fmt.Errorf("spec.config: must have at most %d bytes", maxLiveConfig)
	}
	d, err := newDefinition(nad, classes, options, plainForm)
	if err != nil {
		return nil, err
	}
	// The NAD is valid without these forms.
	if len(d.attachment.subnets) > 0 {
		d.Sharing, _ = newDefinition(nad, classes, options, sharingForm)
	}
	if d.attachment.hasRoutedSlices {
		d.Sliced, _ = newDefinition(nad, classes, options, slicedForm)
	}
	return d, nil
}

// form selects [Definition] itself, [Definition.Sharing] or [Definition.Sliced].
type form int

const (
	plainForm form = iota
	sharingForm
	slicedForm
)

func newDefinition(nad manifest.Object, classes []resourceapi.DeviceClass, options Options, f form) (*Definition, error) {
	sharesSubnets := f == sharingForm
	c := newConverter(options)
	c.isLive = true
	c.mergesSlices = f != slicedForm
	root := c.newSource("").open("", nad.Content, false)
	root.ignore("apiVersion", "kind", "metadata", "status")
	c.readDefinition(root, c.nameOf(nad))
	d := &Definition{converter: c, attachment: c.attachments[c.nameOf(nad)]}
	a := d.attachment
	a.sharesSubnets = sharesSubnets
	pools := d.chooseClass(classes)
	if d.classHasRDMA {
		a.dropBandwidth(bypassesLimit)
	} else if sharesSubnets {
		a.dropBandwidth(limitsDiffer)
	}
	a.isRestricted = haveCommonItem(pools, options.RestrictedPools)
	c.completeAttachments()
	if a.source.failed() {
		return nil, errors.New(a.source.failure)
	}
	if a.needsNetwork() {
		if a.needsRDMAGrant() && !d.classHasRDMA {
			a.parameters.RDMA = false
			a.source.notef("not carried: the plugin rdma; ask an administrator to set rdma: true in the DeviceClass %s",
				d.className)
		}
		d.Network = c.networkObject(&network{attachments: []*attachment{a}}).Spec.DeepCopy()
		d.Network.Pools = pools
	}
	a.noteUngranted()
	lines := a.source.report()
	d.Notes = lines[:min(len(lines), maxLiveNotes)]
	*a.source = source{}
	return d, nil
}

// noteUngranted reports what a live NAD needs, but only an administrator can allow.
func (a *attachment) noteUngranted() {
	const fix = "ask an administrator to convert it with kubectl ndev convert"
	if reserved := a.reservedParameters(); a.isRestricted && len(reserved) > 0 {
		a.source.notef("stops working: its pool restricts claims, so they cannot set %s; %s",
			strings.Join(reserved, ", "), fix)
	}
	if why := a.whySpoofs(); why != "" {
		a.source.notef("changed: %s, but only a network with allowSpoofing lets pods send for other hosts; %s", why, fix)
	}
	if a.needsNetwork() && a.forwardsByClaim() {
		a.source.notef("changed: the agent drops forwarded packets unless the network has interface.forwarding; %s", fix)
	}
}

// Over returns the spec of a network after the NAD has changed it. What no NAD can express stays as it is.
func (d *Definition) Over(s v2alpha1.CiliumNetworkDriverNetworkSpec) v2alpha1.CiliumNetworkDriverNetworkSpec {
	own := d.Network
	before := s.Subnets
	link := ptr.Deref(s.Interface, v2alpha1.NetworkInterface{})
	s.Pools = own.Pools
	s.Vlan = own.Vlan
	s.VlanPriority = own.VlanPriority
	s.VlanProtocol = own.VlanProtocol
	s.MTU = own.MTU
	s.VF = own.VF
	s.PartitionKey = own.PartitionKey
	s.Interface = own.Interface
	s.Subnets = slices.Clone(own.Subnets)
	s.DHCP = own.DHCP
	s.Routes = own.Routes
	s.PolicyRouting = own.PolicyRouting
	s.Bandwidth = cmp.Or(own.Bandwidth, s.Bandwidth) // A NAD without the plugin leaves an administrator's limit.
	if ptr.Deref(link.Forwarding, false) {
		s.Interface = withForwarding(s.Interface)
	}
	if d.NamesAddressOwner() {
		s.AddressOwner = own.AddressOwner
	}
	for i := range s.Subnets {
		for _, old := range before {
			if subnet := &s.Subnets[i]; subnet.Prefix().Overlaps(old.Prefix()) {
				subnet.StaticRanges = old.StaticRanges
				subnet.NodeSelector = old.NodeSelector
			}
		}
	}
	return s
}

// StaticAddresses returns the addresses in the template. areDefaults is true if a pod's ips replace them.
func (d *Definition) StaticAddresses() (addresses []netip.Prefix, areDefaults bool) {
	return d.attachment.static, d.attachment.replacesIPs
}

// NamesAddressOwner reports whether the NAD has [multus.AddressOwnerAnnotation].
func (d *Definition) NamesAddressOwner() bool {
	return d.attachment.forMachines || d.attachment.forPods
}

// Template returns the template that replaces the NAD. network is the name that Network has got, if there is one.
func (d *Definition) Template(network string) *resourceapi.ResourceClaimTemplate {
	a := *d.attachment
	a.parameters.Network = network
	template := d.converter.templates([]*attachment{&a})[0].(*resourceapi.ResourceClaimTemplate)
	for _, request := range template.Spec.Spec.Devices.Requests {
		request.Exactly.DeviceClassName = d.className
	}
	return template
}

// chooseClass adapts the attachment to its class and returns the pools of that class, or fails the source.
func (d *Definition) chooseClass(classes []resourceapi.DeviceClass) (pools []string) {
	a := d.attachment
	if a.source.failed() {
		return nil
	}
	if a.plugin != pluginBond { // The members of a bond can be of any class.
		classes = a.classFor(classes, d.converter.KeepMasters)
	}
	for i := range classes {
		pools = append(pools, multus.SplitList(classes[i].Annotations[multus.ClassPoolsAnnotation])...)
	}
	if len(pools) == 0 {
		a.source.failf("no DeviceClass is published for it; ask an administrator to annotate one with %s=%.128q, "+
			"with its pools in %s, and with this namespace in %s", multus.ClassDeviceAnnotation, a.device(),
			multus.ClassPoolsAnnotation, multus.ClassNamespacesAnnotation)
		return nil
	}
	class := &classes[0]
	d.className = class.Name
	d.converter.DriverName = driverOf(class)
	d.classHasRDMA = parametersOf(class).RDMA
	if a.ownPool == nil && a.resourceName != "" {
		d.converter.addPublishedResource(a.resourceName, class)
	}
	slices.Sort(pools)
	return slices.Compact(pools)
}

// classFor returns at most one class. For a subinterface in a VLAN, it falls back to a published VLAN interface,
// and prefers one that is among kept.
func (a *attachment) classFor(classes []resourceapi.DeviceClass, kept []string) []resourceapi.DeviceClass {
	find := func(device string) int {
		return slices.IndexFunc(classes, func(c resourceapi.DeviceClass) bool {
			return c.Annotations[multus.ClassDeviceAnnotation] == device
		})
	}
	i := find(a.device())
	if p := a.ownPool; p != nil && p.mode != "" && a.spec.Vlan != 0 {
		tagged := &pool{resourceKey: fmt.Sprintf("%s.%d", p.resourceKey, a.spec.Vlan), mode: p.mode}
		if j := find(tagged.device()); j >= 0 && (i < 0 || slices.Contains(kept, a.vlanInterface())) {
			i = j
			a.spec.Vlan = 0
		}
	}
	if i < 0 {
		return nil
	}
	return classes[i : i+1]
}

// addPublishedResource stands in for the policy that defined an extended resource.
func (c *converter) addPublishedResource(name string, class *resourceapi.DeviceClass) {
	r, _ := c.resource(name)
	c.pools = append(c.pools, &pool{source: c.newSource(class.Name), resourceKey: name})
	if mtu, err := strconv.ParseUint(class.Annotations[multus.ClassMTUAnnotation], 10, 16); err == nil {
		r.mtu = int32(mtu)
	}
	r.driver = cmp.Or(parametersOf(class).Driver, r.driver)
}

// classParameters are the parameters of a published class that change the result.
type classParameters struct {
	Driver string
	RDMA   bool
}

func parametersOf(class *resourceapi.DeviceClass) (p classParameters) {
	for _, config := range class.Spec.Config {
		if config.Opaque != nil {
			_ = json.Unmarshal(config.Opaque.Parameters.Raw, &p) // The agent reports invalid parameters.
		}
	}
	return p
}

var driverSelector = regexp.MustCompile(`device\.driver\s*==\s*["']([^"']+)`)

func driverOf(class *resourceapi.DeviceClass) string {
	for _, selector := range class.Spec.Selectors {
		if selector.CEL == nil {
			continue
		}
		if match := driverSelector.FindStringSubmatch(selector.CEL.Expression); match != nil {
			return match[1]
		}
	}
	return v2alpha1.DefaultDriverName
}

// device returns the value of [multus.ClassDeviceAnnotation] for the attachment's class.
func (a *attachment) device() string {
	if a.ownPool != nil {
		return a.ownPool.device()
	}
	return a.resourceName
}

func (p *pool) device() string { return strings.TrimSpace(p.resourceKey + " " + p.mode) }

// annotations describe the resource's class to the operator.
func (r *resource) annotations() map[string]string {
	annotations := map[string]string{
		multus.ClassDeviceAnnotation: r.device, multus.ClassPoolsAnnotation: strings.Join(r.poolNames(), ","),
	}
	if r.mtu != 0 {
		annotations[multus.ClassMTUAnnotation] = strconv.Itoa(int(r.mtu))
	}
	return annotations
}

// annotations name the network's NADs to the operator.
func (n *network) annotations() map[string]string {
	var names []string
	for _, a := range n.attachments {
		if a.digest == "" || a.name.Namespace == "" {
			return nil // The operator would not know all users of the network.
		}
		names = append(names, a.name.String())
	}
	return map[string]string{multus.DefinitionsAnnotation: strings.Join(names, ",")}
}

// Digest changes when a NAD changes in more than its formatting.
func Digest(nad manifest.Object) string {
	config := nad.Text("spec", "config")
	var parsed map[string]any
	if json.Unmarshal([]byte(config), &parsed) == nil {
		config = fmt.Sprint(parsed) // The keys of maps are printed in order.
	}
	return shortHash(config + nad.Text("metadata", "annotations", multus.ResourceNameAnnotation) +
		nad.Text("metadata", "annotations", multus.PolicyAnnotation) +
		nad.Text("metadata", "annotations", multus.AddressOwnerAnnotation))
}
