// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// attachment is a NetworkAttachmentDefinition or a SriovNetwork, and becomes a ResourceClaimTemplate.
type attachment struct {
	source *source
	name   types.NamespacedName
	// plugin is the type of the main CNI plugin.
	plugin string
	// cniName is the name in the CNI configuration. If it is empty, Multus passes that of the definition.
	cniName string
	// digest is the [Digest] of a NetworkAttachmentDefinition. Other kinds have none.
	digest string
	// policyMode is set if the attachment needs a network that enforces policy.
	policyMode string
	// forMachines is true if the attachment needs a network whose addresses follow virtual machines.
	forMachines bool
	// isRestricted is true if it needs a network in any case. Only a live NAD in unrestricted pools does not.
	isRestricted bool
	// forPods is true if its annotation asks for the opposite.
	forPods bool

	// resourceName is the extended resource that the attachment's pods request.
	resourceName string
	// otherResource is an extended resource that the pods request although it does not provide their interface.
	otherResource string
	// ownPool is the pool of the attachment's devices if no extended resource provides them.
	ownPool *pool
	// vlanMaster is the VLAN interface that the configuration names, while the parent is the link below it.
	vlanMaster string
	// hasDefaultMaster is true if its parent is the interface of the default route.
	hasDefaultMaster bool
	// refusal is why the agent will or may refuse its device.
	refusal shortage
	// resource is set by completeAttachments, except for a bond.
	resource  *resource
	bondLinks []string
	// members are those that the workloads give a bond.
	members []*attachment
	// ownClass is the name of a DeviceClass that holds its parameters, or "".
	ownClass string
	grants   networkGrants
	// outsideRanges are the addresses of its subnets that pods choose, and that it does not allocate.
	outsideRanges netipx.IPSetBuilder

	// spec has all settings that a network can hold, whether or not the attachment gets a network.
	spec       v2alpha1.CiliumNetworkDriverNetworkSpec
	parameters parameters
	cni        cniParameter
	addressing
	// sharesSubnets is true if another attachment has one of its subnets. Settings such as the MTU and the routes then
	// go into the claim's parameters and not into the network, so that both attachments can share one network.
	sharesSubnets bool
	// replacesIPs is true if a pod's ips replace the static addresses, and ignoresMAC if no plugin reads a pod's mac.
	replacesIPs, ignoresMAC bool
	// hasRoutedSlices is true if its range can become a perNode subnet.
	hasRoutedSlices bool
	// offersMAC is true if a plugin has the capability mac.
	offersMAC bool
	// prefixIsGuessed is true if the input does not say which prefix resourceName has.
	prefixIsGuessed bool
}

// readDefinition reads a NetworkAttachmentDefinition.
func (c *converter) readDefinition(root *fields, name types.NamespacedName) {
	a := c.newAttachment(root.source, name)
	object := manifest.Object{Content: root.values}
	a.digest = Digest(object)
	a.readPolicyMode(object)
	a.readAddressOwner(object)
	a.resourceName = advice.Word(object.Text("metadata", "annotations", multus.ResourceNameAnnotation))
	spec := root.child("spec")
	if !spec.has("config") {
		spec.fail("config", "is missing; copy the CNI configuration from the nodes into it")
	}
	c.readCNIConfig(a, spec.embedded("config"))
}

// readCNIConfig reads a plugin's configuration, or a list of them.
func (c *converter) readCNIConfig(a *attachment, config *fields) {
	plugins := config.children("plugins")
	if len(plugins) == 0 {
		plugins = []*fields{config}
	}
	for _, f := range append(plugins, config) {
		f.ignore("name", "cniVersion", "cniVersions", "logLevel", "logFile", "description", "disableCheck", "disableGC")
	}
	a.cniName = config.text("name")
	earlyTuning, plugins := splitChain(plugins)
	c.readMainPlugin(a, plugins[0])
	a.readMainCapabilities(plugins[0].child("capabilities"))
	c.readIPAM(a, plugins[0].child("ipam"))
	for _, f := range earlyTuning {
		a.readEarlyTuning(f)
	}
	for _, f := range plugins[1:] {
		a.readChainedPlugin(f)
	}
}

func (a *attachment) readMainCapabilities(f *fields) {
	a.replacesIPs = f.flag("ips")
	a.readCapabilities(f)
}

func (c *converter) newAttachment(s *source, name types.NamespacedName) *attachment {
	a := &attachment{source: s, name: name, isRestricted: true}
	a.spec.NamespaceSelector = &v2alpha1.LabelSelector{}
	switch {
	case len(validation.IsDNS1123Subdomain(name.Name)) > 0:
		s.failf("%.64q is not the name of an object", name.Name)
	case name.Namespace != "" && len(validation.IsDNS1123Label(name.Namespace)) > 0:
		s.failf("%.64q is not the name of a namespace", name.Namespace)
	case c.NamespaceIsolation && name.Namespace == "":
		s.failf("the namespace isolation needs its namespace; pass --namespace")
	}
	c.attachments[name] = a
	return a
}

// completeAttachments applies what depends on other objects, and returns the attachments that can be converted.
func (c *converter) completeAttachments() []*attachment {
	hasFailed := func(a *attachment) bool { return a.source.failed() }
	var all []*attachment
	for _, name := range sortedNames(c.attachments) {
		all = append(all, c.attachments[name])
	}
	all = slices.DeleteFunc(all, hasFailed)
	c.shareRDMA(all)
	separateParents(all)
	markSharedSubnets(all)
	c.findAddressesInUse(all)
	for _, a := range all {
		if r := c.resources[c.findResource(a.resourceName)]; r != nil {
			a.adaptTo(r)
		} else if host := c.hostOf(a); host != nil {
			a.adaptTo(c.resources[host.resourceKey])
		}
		a.completeAddressing(c.inUse, c.isLive)
	}
	dropUnequalBandwidths(all)
	checkBothVLANForms(all)
	for _, a := range all {
		c.assignResource(a)
	}
	c.serveLimits()
	return slices.DeleteFunc(all, hasFailed)
}

// adaptTo applies the MTU of a resource, and removes the settings that its devices cannot have.
func (a *attachment) adaptTo(r *resource) {
	a.spec.MTU = cmp.Or(a.spec.MTU, r.mtu)
	if r.rdma || r.driver != "" {
		a.dropBandwidth(bypassesLimit)
	}
	if r.driver == "" {
		return
	}
	a.parameters.KeepAddresses = false
	a.spec.PolicyRouting = nil
	if a.spec.DHCP != nil {
		a.source.failf("DHCP needs an interface, which a device on vfio-pci does not have")
	}
	if a.spec.Interface != nil || a.cni.SourceRouting != nil || a.cni.TxQueueLength != nil || a.parameters.RDMA {
		a.spec.Interface = nil
		a.cni.SourceRouting = nil
		a.cni.TxQueueLength = nil
		a.parameters.RDMA = false
		a.source.notef("not carried: its sysctls, link flags, vrf, sbr and rdma; a device on vfio-pci has no interface")
	}
}

// assignResource finds or creates the resource of the attachment's devices.
func (c *converter) assignResource(a *attachment) {
	switch {
	case a.source.failed(), a.plugin == pluginBond:
	case c.hostOf(a) != nil:
		c.addGuest(a, c.hostOf(a))
	case a.ownPool != nil:
		c.addOwnPool(a)
		a.resource = c.resources[a.ownPool.resourceKey]
	default:
		key := c.findResource(a.resourceName)
		a.resource, _ = c.resource(cmp.Or(key, a.resourceName))
		a.resource.hasNetwork = true
		isKnown := false
		for _, p := range c.pools {
			isKnown = isKnown || p.resourceKey == key
			if p.resourceKey == key && a.takesAnyNIC() {
				p.includePhysicalNICs()
			}
		}
		if !isKnown {
			a.source.remarkf("no policy or device plugin configuration of the input defines %s; convert that too, "+
				"or configure a pool named %s", a.resourceName, a.resource.name)
		}
	}
}

// addOwnPool adds the pool of a parent or a named device, unless another attachment has added it.
func (c *converter) addOwnPool(a *attachment) {
	p := a.ownPool
	for _, other := range c.ownPools {
		sameParent := p.mode != "" && other.mode != "" &&
			slices.Equal(other.filter.ParentIfNames, p.filter.ParentIfNames)
		if sameParent && other.mode != p.mode {
			p.source.failf("a parent has one kind and mode, and %s uses %s as %s in mode %s", other.source.name,
				p.filter.ParentIfNames[0], other.filter.DeviceManagers[0], other.mode)
		}
		if other.resourceKey == p.resourceKey {
			other.sharesRDMA = other.sharesRDMA || p.sharesRDMA
			return
		}
	}
	if len(c.ownPools) == maxPools {
		p.source.failf("it needs its own pool on every node, and a node has at most %d", maxPools)
	}
	c.addPools(p)
	if !p.source.failed() {
		c.ownPools = append(c.ownPools, p)
	}
}

func (c *converter) templates(attachments []*attachment) []runtime.Object {
	var templates []runtime.Object
	for _, a := range attachments {
		t := blueprint.Template(a.name.Namespace, a.name.Name)
		metav1.SetMetaDataLabel(&t.ObjectMeta, multus.AttachmentLabel, "true")
		devices := &t.Spec.Spec.Devices
		if a.plugin == pluginBond {
			metav1.SetMetaDataAnnotation(&t.ObjectMeta, multus.BondLinksAnnotation, strings.Join(a.bondLinks, ","))
			devices.Requests = []resourceapi.DeviceRequest{} // The pod's annotation names the members.
		} else {
			devices.Requests = blueprint.OneDevice(a.className())
		}
		if a.resourceName != "" {
			metav1.SetMetaDataAnnotation(&t.ObjectMeta, multus.ResourceNameAnnotation, a.resourceName)
		}
		if a.digest != "" {
			metav1.SetMetaDataAnnotation(&t.ObjectMeta, multus.DigestAnnotation, a.digest)
		}
		a.annotatePodKeys(&t.ObjectMeta)
		if c.isGlobal(a) {
			metav1.SetMetaDataAnnotation(&t.ObjectMeta, multus.AllNamespacesAnnotation, "true")
		}
		p := a.claimParameters()
		if a.ownClass != "" {
			p = parameters{Network: p.Network, MAC: p.MAC}
		}
		if config, isSet := c.opaque(p); isSet {
			devices.Config = []resourceapi.DeviceClaimConfiguration{{DeviceConfiguration: config}}
		}
		templates = append(templates, t)
		if !c.NamespaceIsolation {
			c.general["Pods of every namespace may use the networks, as by default with Multus. "+
				"To restrict them, include its configuration or pass --namespace-isolation."] = true
		}
	}
	return templates
}

// annotatePodKeys tells the webhook what the plugins did with a pod's ips and mac.
func (a *attachment) annotatePodKeys(template *metav1.ObjectMeta) {
	var ignored []string
	if a.ipam == "" || a.ipam == ipamDHCP {
		ignored = append(ignored, "ips")
	}
	if a.ignoresMAC {
		ignored = append(ignored, "mac")
	}
	if len(ignored) > 0 {
		metav1.SetMetaDataAnnotation(template, multus.IgnoredKeysAnnotation, strings.Join(ignored, ","))
	}
	if len(a.static) > 0 && !a.replacesIPs {
		metav1.SetMetaDataAnnotation(template, multus.AddIPsAnnotation, "true")
	}
}

// claimParameters returns the parameters of the template.
func (a *attachment) claimParameters() parameters {
	p := a.parameters
	p.Addresses = a.static
	p.CNI = a.cni
	p.CNI.Plugin = a.plugin
	if p.Network == "" {
		p.Vlan = a.spec.Vlan
	}
	return p
}

// gateway returns the first gateway in the IP family of an address, or the zero value.
func (a *attachment) gateway(family netip.Addr) netip.Addr {
	for _, s := range a.subnets {
		if s.gateway.BitLen() == family.BitLen() {
			return s.gateway
		}
	}
	return netip.Addr{}
}
