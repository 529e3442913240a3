// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/manifest"
	"github.com/cilium/networkdriver/internal/multus"
)

// attachment is a NetworkAttachmentDefinition or a SriovNetwork, and becomes a ResourceClaimTemplate.
type attachment struct {
	source *source
	name   types.NamespacedName
	// plugin is the type of the main CNI plugin.
	plugin string

	// resourceName is the extended resource that the attachment's pods request.
	resourceName string
	// ownPool is the pool of the attachment's devices if no extended resource provides them.
	ownPool *pool
	// resource is set by completeAttachments, except for a bond.
	resource  *resource
	bondLinks []string

	// spec has all settings that a network can hold, whether or not the attachment gets a network.
	spec       v2alpha1.CiliumNetworkDriverNetworkSpec
	parameters parameters
	addressing
}

// readDefinition reads a NetworkAttachmentDefinition.
func (c *converter) readDefinition(root *fields, name types.NamespacedName) {
	a := c.newAttachment(root.source, name)
	object := manifest.Object{Content: root.values}
	a.resourceName = object.Text("metadata", "annotations", multus.ResourceNameAnnotation)
	spec := root.child("spec")
	if !spec.has("config") {
		spec.fail("config", "is missing; copy the CNI configuration from the nodes into it")
	}
	config := spec.embedded("config")
	plugins := config.children("plugins")
	if len(plugins) == 0 {
		plugins = []*fields{config}
	}
	for _, f := range append(plugins, config) {
		if hasName, hasVersion := f.has("name"), f.has("cniVersion"); hasName || hasVersion {
			c.general["The fields name and cniVersion of CNI configurations are not needed and not carried."] = true
		}
	}
	c.readMainPlugin(a, plugins[0])
	readCapabilities(plugins[0].child("capabilities"))
	c.readIPAM(a, plugins[0].child("ipam"))
	for _, f := range plugins[1:] {
		a.readChainedPlugin(f)
	}
}

// readSriovNetwork reads a SriovNetwork, unless the input has the definition that the operator generated from it.
func (c *converter) readSriovNetwork(root *fields, name types.NamespacedName) {
	spec := root.child("spec")
	name.Namespace = cmp.Or(spec.text("networkNamespace"), name.Namespace)
	if other := c.attachments[name]; other != nil {
		spec.ignore(spec.keys()...)
		root.source.notef("ignored: %s defines the same network", other.source.name)
		return
	}
	a := c.newAttachment(root.source, name)
	a.plugin = pluginSRIOV
	if !spec.has("resourceName") {
		spec.fail("resourceName", "is missing")
	}
	a.resourceName = c.ResourcePrefix + "/" + spec.text("resourceName")
	a.resourceName = cmp.Or(c.findResource(a.resourceName), a.resourceName)
	spec.changed("resourceName", "a claim replaces the pods' limit %s; if they use another prefix, "+
		"pass --resource-prefix", a.resourceName)
	a.readVF(spec, vfKeys{"spoofChk", "linkState", "minTxRate", "maxTxRate"})
	readCapabilities(spec.embedded("capabilities"))
	c.readIPAM(a, spec.embedded("ipam"))
	// The operator pastes this text into a JSON list.
	chain, _ := spec.parseJSON("metaPlugins", "["+spec.text("metaPlugins")+"]").([]any)
	for _, f := range spec.mappings("metaPlugins", chain, true) {
		a.readChainedPlugin(f)
	}
}

func (c *converter) newAttachment(s *source, name types.NamespacedName) *attachment {
	a := &attachment{source: s, name: name}
	a.spec.NamespaceSelector = &v2alpha1.LabelSelector{}
	switch {
	case len(validation.IsDNS1123Subdomain(name.Name)) > 0:
		s.failf("%.64q is not the name of an object", name.Name)
	case name.Namespace != "" && len(validation.IsDNS1123Label(name.Namespace)) > 0:
		s.failf("%.64q is not the name of a namespace", name.Namespace)
	case c.NamespaceIsolation && name.Namespace == "":
		s.failf("--namespace-isolation needs its namespace; pass --namespace")
	}
	c.attachments[name] = a
	return a
}

// isGlobal reports whether pods of other namespaces may use the attachment. Multus never isolates "default".
func (c *converter) isGlobal(a *attachment) bool {
	return !c.NamespaceIsolation || a.name.Namespace == metav1.NamespaceDefault
}

// completeAttachments applies what depends on other objects, and returns the attachments that can be converted.
func (c *converter) completeAttachments() []*attachment {
	var all []*attachment
	for _, name := range sortedNames(c.attachments) {
		a := c.attachments[name]
		if a.source.failed() {
			continue
		}
		if r := c.resources[c.findResource(a.resourceName)]; r != nil {
			a.adaptTo(r)
		}
		a.completeAddressing()
		if c.assignResource(a); !a.source.failed() {
			all = append(all, a)
		}
	}
	return all
}

// adaptTo applies the MTU of a resource, and removes the settings that its devices cannot have.
func (a *attachment) adaptTo(r *resource) {
	a.spec.MTU = cmp.Or(a.spec.MTU, r.mtu)
	if r.driver == "" {
		return
	}
	if a.spec.DHCP != nil {
		a.source.failf("DHCP needs an interface, which a VF on vfio-pci does not have")
	}
	if a.spec.Interface != nil || a.spec.PolicyRouting != nil || a.parameters.RDMA {
		a.spec.Interface, a.spec.PolicyRouting, a.parameters.RDMA = nil, nil, false
		a.source.notef("not carried: its sysctls, link flags, vrf, sbr and rdma; a VF on vfio-pci has no interface")
	}
}

// assignResource finds or creates the resource of the attachment's devices.
func (c *converter) assignResource(a *attachment) {
	switch {
	case a.source.failed(), a.plugin == pluginBond:
	case a.ownPool != nil:
		c.addOwnPool(a.ownPool)
		a.resource = c.resources[a.ownPool.resourceKey]
	default:
		key := c.findResource(a.resourceName)
		a.resource, _ = c.resource(cmp.Or(key, a.resourceName))
		isKnown := false
		for _, p := range c.pools {
			isKnown = isKnown || p.resourceKey == key
			if p.resourceKey == key && p.mayBePhysical && a.plugin == pluginHostDevice {
				p.filter.DeviceManagers = []string{managerSRIOV, managerNetdev}
			}
		}
		if !isKnown {
			a.source.notef("no policy or device plugin configuration of the input defines %s; convert that too, "+
				"or configure a pool named %s", a.resourceName, a.resource.name)
		}
	}
}

// addOwnPool adds the pool of a parent or a named device, unless another attachment has added it.
func (c *converter) addOwnPool(p *pool) {
	for _, other := range c.ownPools {
		sameParent := p.mode != "" && slices.Equal(other.filter.ParentIfNames, p.filter.ParentIfNames)
		if sameParent && other.mode != p.mode {
			p.source.failf("a parent has one kind and mode, and %s uses %s as %s in mode %s", other.source.name,
				p.filter.ParentIfNames[0], other.filter.DeviceManagers[0], other.mode)
		}
		if other.resourceKey == p.resourceKey {
			return
		}
	}
	if len(c.ownPools) == maxPools {
		p.source.failf("it needs its own pool on every node, and a node has at most %d", maxPools)
	}
	if c.addPools(p); !p.source.failed() {
		c.ownPools = append(c.ownPools, p)
	}
}

func (c *converter) templates(attachments []*attachment) []runtime.Object {
	var templates []runtime.Object
	for _, a := range attachments {
		t := &resourceapi.ResourceClaimTemplate{
			ObjectMeta: metav1.ObjectMeta{Namespace: a.name.Namespace, Name: a.name.Name},
		}
		t.SetGroupVersionKind(resourceapi.SchemeGroupVersion.WithKind("ResourceClaimTemplate"))
		metav1.SetMetaDataLabel(&t.ObjectMeta, multus.AttachmentLabel, "true")
		devices := &t.Spec.Spec.Devices
		if a.plugin == pluginBond {
			metav1.SetMetaDataAnnotation(&t.ObjectMeta, multus.BondLinksAnnotation, strings.Join(a.bondLinks, ","))
			devices.Requests = []resourceapi.DeviceRequest{} // The pod's annotation names the members.
		} else {
			devices.Requests = []resourceapi.DeviceRequest{{
				Name: "net", Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: a.resource.className()},
			}}
		}
		if a.resourceName != "" {
			metav1.SetMetaDataAnnotation(&t.ObjectMeta, multus.ResourceNameAnnotation, a.resourceName)
		}
		if (a.parameters.Network == "" || len(a.static) > 0 || a.parameters.MAC != "") && c.isGlobal(a) {
			metav1.SetMetaDataAnnotation(&t.ObjectMeta, multus.AllNamespacesAnnotation, "true")
		}
		if config, isSet := c.opaque(a.claimParameters()); isSet {
			devices.Config = []resourceapi.DeviceClaimConfiguration{{DeviceConfiguration: config}}
		}
		templates = append(templates, t)
		if !c.NamespaceIsolation {
			c.general["Pods of every namespace may use the networks, as by default with Multus. "+
				"To restrict them, pass --namespace-isolation."] = true
		}
	}
	return templates
}

// claimParameters returns the parameters of the template. Without a network, the parameters hold all settings.
func (a *attachment) claimParameters() parameters {
	p := a.parameters
	for _, address := range a.static {
		text := address.String()
		if p.Network != "" {
			text = address.Addr().String()
		}
		p.Addresses = append(p.Addresses, text)
	}
	if p.Network != "" {
		return p
	}
	p.Vlan, p.MTU = a.spec.Vlan, a.spec.MTU
	if link := a.spec.Interface; link != nil {
		p.SysctlIPv4, p.SysctlIPv6 = link.SysctlIPv4.Map(), link.SysctlIPv6.Map()
	}
	for _, r := range a.routes {
		via := cmp.Or(r.via, a.gateway(r.to.Addr()))
		p.Routes = append(p.Routes, routeParameter{To: r.to, Via: via, Metric: r.metric})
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
