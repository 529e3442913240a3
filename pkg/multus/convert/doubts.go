// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/multus/manifest"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// This file finds what decides whether a workload starts, but is not part of the checks of its pod.

// sandboxedRuntime matches the usual names of the RuntimeClasses whose handlers the agent refuses by default.
var sandboxedRuntime = regexp.MustCompile(`^(kata|gvisor|runsc)`)

// doubtsAbout returns the reasons why the pods of an object may not start although they pass all checks.
func doubtsAbout(o manifest.Object) (doubts []string) {
	var schedulers []string
	if path.Dir(o.Text("apiVersion")) == "batch.volcano.sh" {
		schedulers = append(schedulers, "volcano")
	}
	walk(o.Content, func(m map[string]any) bool {
		if name, _ := m["schedulerName"].(string); name != "" && name != corev1.DefaultSchedulerName {
			schedulers = append(schedulers, name)
		}
		if name, _ := m["runtimeClassName"].(string); sandboxedRuntime.MatchString(name) {
			doubts = append(doubts, "the agent gives no devices to a sandboxed runtime, which "+advice.Word(name)+" seems to be")
		}
		return true
	})
	for _, name := range schedulers {
		doubts = append(doubts, "its scheduler "+advice.Word(name)+" must support dynamic resource allocation (DRA)")
	}
	return doubts
}

// sysctlsIn returns a pod spec with the sysctls at any depth of a chart's values. Only a pod with a network can have the
// sysctl of a second interface, and the checks look at no others.
func sysctlsIn(content map[string]any) map[string]any {
	var sysctls []any
	walk(content, func(m map[string]any) bool {
		sysctls = append(sysctls, listAt(m, "sysctls")...)
		return true
	})
	return map[string]any{"securityContext": map[string]any{"sysctls": sysctls}}
}

// bindingPlugins returns the network binding plugins that the interfaces of a KubeVirt machine name.
func bindingPlugins(machine map[string]any) (names []string) {
	for _, item := range listAt(machine, "domain", "devices", "interfaces") {
		if name := textsAt(item, "binding")["name"]; name != "" {
			names = append(names, name)
		}
	}
	return names
}

// readBindingPlugins reads the plugins that an object registers with KubeVirt.
func (c *converter) readBindingPlugins(o manifest.Object) {
	var keys []string
	switch o.Text("kind") {
	case "KubeVirt":
		keys = []string{"spec", "configuration", "network", "binding"}
	case "HyperConverged":
		keys = []string{"spec", "networkBinding"}
	default:
		return
	}
	plugins, _ := valueAt(o.Content, keys...).(map[string]any)
	for name, plugin := range plugins {
		c.bindingHasDefinition[name] = textsAt(plugin)["networkAttachmentDefinition"] != ""
	}
}

// checkBindingPlugins applies that KubeVirt adds a plugin's definition to the pod's annotation, with cni-args.
func (c *converter) checkBindingPlugins(w *workload) {
	for _, name := range w.bindings {
		switch hasDefinition, isKnown := c.bindingHasDefinition[name]; {
		case hasDefinition:
			w.failf("the driver cannot run the CNI plugin of its binding %.64q; use the binding bridge, sriov or "+
				"masquerade", name)
		case !isKnown:
			w.doubts = append(w.doubts, "the webhook refuses it if its binding "+advice.Word(name)+" has a "+
				"networkAttachmentDefinition; to have that checked, include the KubeVirt object")
		}
	}
}

// serviceNetworkAnnotation puts a Service on a network for the proxy of multus-service.
const serviceNetworkAnnotation = "k8s.v1.cni.cncf.io/service-network"

// noteReferences reports an object that is no workload but names a network, such as Longhorn's storage network or
// KubeVirt's migration network. Its controller may create annotated pods.
func (c *converter) noteReferences(o manifest.Object) (found bool) {
	if kind := o.Text("kind"); strings.HasPrefix(kind, "CiliumNetworkDriver") ||
		path.Dir(o.Text("apiVersion")) == "resource.k8s.io" {
		return false
	}
	names := map[string]bool{}
	if name := o.Text("metadata", "annotations", serviceNetworkAnnotation); name != "" {
		names[advice.Word(name)] = true
	}
	walk(o.Content, func(m map[string]any) bool {
		for key, value := range m {
			items, isList := value.([]any)
			if !isList {
				items = []any{value}
			}
			for _, item := range items {
				if text, isText := item.(string); isText && c.namesAttachment(o, key, text) {
					names[text] = true
				}
			}
		}
		return true
	})
	networks := strings.Join(slices.Sorted(maps.Keys(names)), ", ")
	switch kind := o.Text("kind"); {
	case len(names) == 0, slices.Contains([]string{"Endpoints", "EndpointSlice", "Event"}, kind):
		return false // These only report what other objects have.
	case kind == "Service" && o.Text("apiVersion") == "v1":
		c.newSource(describe(o)).remarkf("the driver gives it no virtual IP on the network %s, so it depends on its own "+
			"proxy; to replace it, use a headless Service, as Documentation/usage/services.md shows", networks)
	default:
		c.newSource(describe(o)).remarkf("it names the network %s, but the summary lacks the pods that it may create; "+
			"to have them checked, include one", networks)
	}
	return true
}

// namesAttachment accepts NAMESPACE/NAME in any field, and a bare name only in a field that is about networks.
func (c *converter) namesAttachment(o manifest.Object, key, text string) bool {
	if namespace, name, isFull := strings.Cut(text, "/"); isFull {
		return namespace != "" && c.attachments[types.NamespacedName{Namespace: namespace, Name: name}] != nil
	}
	return c.attachments[types.NamespacedName{Namespace: c.nameOf(o).Namespace, Name: text}] != nil &&
		strings.Contains(strings.ToLower(key), "network")
}
