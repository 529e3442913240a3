// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

var (
	// networkKind matches the kinds with which other projects define a second network or a network resource.
	networkKind = regexp.MustCompile(`(?i)^(\w+Network|NetworkAttachmentDefinition|SriovNetworkNodePolicy|` +
		`Nic(Cluster|Node)Policy|CIDRPool|SpiderMultusConfig|SpiderIPPool|DanmNet|GKENetworkParamSet|` +
		`SpectrumXRailPoolConfig)$`)
	// relatedText matches a document that may define or use a network or a resource.
	relatedText = regexp.MustCompile(`k8s\.(v1\.)?cni\.cncf\.io|sriovnetwork\.openshift\.io|mellanox\.com/v|` +
		`nv-ipam|whereabouts\.cni|NetworkAttachmentDefinition|SriovNetwork|resourceList|configList|` +
		`(?s:multus"?:.*networkName)|provider"?: "?multus`)
)

// readOthers reads the objects that are not converted: workloads, nodes, and what the report must name.
func (c *converter) readOthers(objects []manifest.Object) {
	slices.SortStableFunc(objects, func(a, b manifest.Object) int {
		return cmp.Compare(c.nameOf(a).String(), c.nameOf(b).String())
	})
	for _, o := range objects {
		c.readBindingPlugins(o)
	}
	ignored := map[string]int{}
	for _, o := range objects {
		isWorkload := c.readWorkloads(o)
		addresses := addressesOfPod(o)
		c.podAddresses = append(c.podAddresses, addresses...)
		kind := o.Text("kind")
		c.hasOwnConfigs = c.hasOwnConfigs || kind == v2alpha1.ClusterConfigKind || kind == v2alpha1.NodeConfigKind
		reason := whyNotConverted(o)
		switch {
		case o.Invalid != nil && (relatedText.MatchString(o.Invalid.Text) || len(c.sources) == 0):
			c.newSource(o.File).failf("%v", o.Invalid.Err)
		case o.Invalid != nil:
			c.newSource(o.File).remarkf("ignored: a document that mentions no network is invalid: %v", o.Invalid.Err)
		case reason != "":
			c.newSource(describe(o)).failf("%s", reason)
			c.hasUnreadGenerator = c.hasUnreadGenerator || definesNetwork(o)
		case kind == "Node" && o.Text("apiVersion") == "v1":
			c.nodes = append(c.nodes, textsAt(o.Content, "metadata", "labels"))
			c.links.readNode(o)
		case kind == "SriovNetworkPoolConfig" && o.Text("spec", "rdmaMode") == "exclusive":
			c.links.hasExclusiveRDMA = true
		case showsLinks(kind):
			c.links.read(o)
		case kind == "ResourceQuota":
			c.quotas = append(c.quotas, o)
		case !isWorkload && len(addresses) == 0 && !c.noteReferences(o):
			ignored[cmp.Or(kind, "without a kind")]++
		}
	}
	c.learnPrefixes()
	c.findBondMembers()
	var counts []string
	for _, kind := range slices.Sorted(maps.Keys(ignored)) {
		counts = append(counts, fmt.Sprintf("%d %.64s", ignored[kind], kind))
	}
	if len(counts) > 0 {
		c.general["Other objects are ignored: "+strings.Join(counts, ", ")+"."] = true
	}
}

const includeDefinitions = `include the output of "kubectl get net-attach-def -A -o yaml"`

// whyNotConverted returns "" unless an object of an unknown kind defines a network or a resource.
func whyNotConverted(o manifest.Object) string {
	name := o.Text("kind")
	group := path.Dir(o.Text("apiVersion"))
	i := slices.IndexFunc(kinds, func(k kind) bool { return strings.EqualFold(k.Kind, name) })
	switch {
	case strings.HasPrefix(name, "CiliumNetworkDriver"):
		return ""
	case i >= 0 && networkKind.MatchString(name):
		return fmt.Sprintf("check its apiVersion and kind; the converter reads %s of %s", kinds[i].Kind, kinds[i].Group)
	case strings.HasSuffix(strings.ToLower(name), "list") && definesNetwork(o):
		return `the kind of a list ends in "List", and its objects are in "items"; correct that`
	case len(devicePluginKeys(o.Content["data"])) > 0:
		return "it configures a device plugin, but is not a ConfigMap of v1; check its apiVersion and kind"
	case group == "kubevirt.io" && strings.HasPrefix(name, "VirtualMachine") && hasStrayNetwork(o):
		return "it has a networkName outside networks[].multus, or no domain beside its networks; check its indentation"
	case name == "NetworkConfig" && group == "amd.com":
		return "AMD's operator generates the device plugin's ConfigMap from it; convert that ConfigMap in its place"
	case networkKind.MatchString(name), name == "Network" && group == "networking.gke.io",
		o.Text("data", "DP_MACVTAP_CONF") != "":
		return "the driver has no equivalent of this kind; if it generates NetworkAttachmentDefinitions, " +
			includeDefinitions
	case definesNetwork(o):
		return "it defines a network inside another kind; in its place, " + includeDefinitions
	}
	return ""
}

// definesNetwork looks at any depth of an object.
func definesNetwork(o manifest.Object) (found bool) {
	walk(o.Content, func(m map[string]any) bool {
		inner := manifest.Object{Content: m}
		additional, _ := m["additionalNetworks"].([]any)
		isNetworkObject := networkKind.MatchString(inner.Text("kind")) && m["spec"] != nil
		hasCNIConfig := strings.Contains(inner.Text("spec", "config"), `"cniVersion"`)
		found = found || isNetworkObject || len(additional) > 0 || hasCNIConfig
		return !found
	})
	return found
}

// noteQuotas reports the quotas on extended resources that the webhook removes from pods.
func (c *converter) noteQuotas(attachments []*attachment) {
	for _, quota := range c.quotas {
		hard := textsAt(quota.Content, "spec", "hard")
		s := c.newSource(describe(quota))
		for _, a := range attachments {
			if key := corev1.DefaultResourceRequestsPrefix + a.resourceName; hard[key] != "" && a.resource != nil {
				s.remarkf("changed: %s no longer limits annotated pods; add %s%s: %s",
					key, a.className(), corev1.ResourceClaimsPerClass, hard[key])
			}
		}
	}
}

// walk visits the mappings of a tree in a fixed order. It skips those below a mapping for which visit returns false.
func walk(value any, visit func(map[string]any) bool) {
	walkBelow(nil, value, func(_ []step, m map[string]any) bool { return visit(m) })
}

// step leads from a mapping to the value of one of its keys.
type step struct {
	from map[string]any
	key  string
}

// walkBelow is like [walk], and also passes the steps that lead to each mapping.
func walkBelow(steps []step, value any, visit func([]step, map[string]any) bool) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			walkBelow(steps, item, visit)
		}
	case map[string]any:
		if visit(steps, value) {
			for _, key := range slices.Sorted(maps.Keys(value)) {
				walkBelow(append(steps, step{value, key}), value[key], visit)
			}
		}
	}
}

// valueAt returns the value at a path of keys, or nil.
func valueAt(value any, keys ...string) any {
	for _, key := range keys {
		mapping, _ := value.(map[string]any)
		value = mapping[key]
	}
	return value
}

func listAt(value any, keys ...string) []any {
	list, _ := valueAt(value, keys...).([]any)
	return list
}

// textsAt returns the single values of the mapping at a path of keys.
func textsAt(value any, keys ...string) map[string]string {
	mapping, _ := valueAt(value, keys...).(map[string]any)
	texts := make(map[string]string, len(mapping))
	for key, item := range mapping {
		switch item.(type) {
		case map[string]any, []any:
		case nil:
			texts[key] = ""
		default:
			texts[key] = fmt.Sprint(item)
		}
	}
	return texts
}
