// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// This file reads the kinds from which the SR-IOV Network Operator, NVIDIA's Network Operator and OpenShift generate
// NetworkAttachmentDefinitions.

// readGenerator reads what those kinds have in common. The function read gets the spec, unless the input has the
// generated definition too.
func (c *converter) readGenerator(root *fields, name types.NamespacedName, plugin string,
	read func(*attachment, *fields)) {
	spec := root.child("spec")
	name.Namespace = cmp.Or(spec.text("networkNamespace"), name.Namespace)
	if other := c.attachments[name]; other != nil {
		spec.ignore(spec.keys()...)
		root.source.notef("ignored: %s defines the same network", other.source.name)
		return
	}
	a := c.newAttachment(root.source, name)
	a.setPlugin(plugin)
	c.readIPAM(a, spec.embedded("ipam"))
	read(a, spec)
}

func (c *converter) readSriovNetwork(root *fields, name types.NamespacedName) {
	c.readGenerator(root, name, pluginSRIOV, func(a *attachment, spec *fields) {
		a.readVF(spec, vfKeys{"spoofChk", "linkState", "minTxRate", "maxTxRate"})
		c.readVFNetwork(a, spec)
	})
}

func (c *converter) readSriovIBNetwork(root *fields, name types.NamespacedName) {
	c.readGenerator(root, name, pluginIBSRIOV, func(a *attachment, spec *fields) {
		a.readInfiniBandVF(spec, "linkState")
		c.readVFNetwork(a, spec)
	})
}

func (c *converter) readVFNetwork(a *attachment, spec *fields) {
	a.resourceName = c.ResourcePrefix + "/" + spec.required("resourceName")
	a.prefixIsGuessed = true
	a.resourceName = cmp.Or(c.findResource(a.resourceName), a.resourceName)
	a.readMainCapabilities(spec.embedded("capabilities"))
	spec.ignore("logLevel", "logFile")
	// The operator pastes this text into a JSON list.
	chain, _ := spec.parseJSON("metaPlugins", "[", spec.rawText("metaPlugins"), "]").([]any)
	for _, f := range spec.mappings("metaPlugins", chain, true) {
		a.readChainedPlugin(f)
	}
}

// inDefaultNamespace returns the name of the definition for one of NVIDIA's kinds, which have no namespace.
func inDefaultNamespace(name types.NamespacedName) types.NamespacedName {
	return types.NamespacedName{Namespace: metav1.NamespaceDefault, Name: name.Name}
}

func (c *converter) readMacvlanNetwork(root *fields, name types.NamespacedName) {
	c.readGenerator(root, inDefaultNamespace(name), pluginMacvlan, func(a *attachment, spec *fields) {
		a.spec.MTU = spec.number("mtu")
		a.readSubinterface(spec, c.DefaultMaster)
	})
}

func (c *converter) readIPoIBNetwork(root *fields, name types.NamespacedName) {
	c.readGenerator(root, inDefaultNamespace(name), pluginIPoIB, (*attachment).readIPoIB)
}

func (c *converter) readHostDeviceNetwork(root *fields, name types.NamespacedName) {
	c.readGenerator(root, inDefaultNamespace(name), pluginHostDevice, func(a *attachment, spec *fields) {
		a.resourceName = spec.required("resourceName")
		if !strings.Contains(a.resourceName, "/") {
			a.resourceName = "nvidia.com/" + a.resourceName
		}
	})
}

// readAdditionalNetworks reads the configuration of OpenShift's Cluster Network Operator. Each of its additional networks
// is a source of its own, so that one cannot fail the others.
func (c *converter) readAdditionalNetworks(root *fields, _ types.NamespacedName) {
	root.ignore("spec") // The rest configures the primary network.
	for _, item := range listAt(root.values, "spec", "additionalNetworks") {
		texts := textsAt(item)
		name := types.NamespacedName{Namespace: cmp.Or(texts["namespace"], metav1.NamespaceDefault), Name: texts["name"]}
		s := c.newSource(root.source.name + ", additional network " + advice.Word(name.String()))
		if other := c.attachments[name]; other != nil {
			s.remarkf("ignored: %s defines the same network", other.source.name)
			continue
		}
		values, _ := item.(map[string]any)
		network := s.open("", values, false)
		network.ignore("name", "namespace")
		a := c.newAttachment(s, name)
		if network.text("type") != "Raw" {
			network.fail("type", "the converter reads only Raw; %s", includeDefinitions)
			continue
		}
		network.required("rawCNIConfig")
		c.readCNIConfig(a, network.embedded("rawCNIConfig"))
	}
}

// readNICPolicy reads the configurations of the device plugins in a NicClusterPolicy or a NicNodePolicy.
func (c *converter) readNICPolicy(root *fields, _ types.NamespacedName) {
	spec := root.child("spec")
	nodes := readNodeSelector(spec)
	if len(nodes) > 0 && spec.has("rdmaSharedDevicePlugin") {
		spec.source.remarkf("changed: every node gets the parents of its shared RDMA resources; to limit that, add a " +
			"nodeSelector to the ClusterConfig")
	}
	for _, key := range []string{"sriovDevicePlugin", "rdmaSharedDevicePlugin"} {
		plugin := spec.child(key)
		plugin.ignore(plugin.keys()...)
		c.readPluginConfig(plugin.embedded("config"), nodes)
	}
	spec.drop("nodeAffinity", "every node gets the pools; add a nodeSelector to the ClusterConfig")
	spec.drop("ibKubernetes", "the driver does not configure the subnet manager")
	noteReplacedSections(spec)
	spec.ignore(spec.keys()...)
}

// noteReplacedSections names the sections of such a policy that install what the driver replaces.
func noteReplacedSections(spec *fields) {
	for key, reason := range map[string]string{
		"secondaryNetwork":       "when you switch, because the webhook refuses annotated pods while Multus runs",
		"sriovDevicePlugin":      "when you switch, because the driver publishes the same devices",
		"rdmaSharedDevicePlugin": "when you switch, if all its resources are converted",
		"nvIpam":                 "when no pod of Multus is left",
	} {
		if spec.has(key) {
			spec.source.remarkf("%s: remove this section %s", spec.pathOf(key), reason)
		}
	}
	spec.source.advise("Keep NVIDIA's Network Operator only for the sections that the report does not name, " +
		"such as ofedDriver.")
}
