// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

// Multus has these settings as JSON in a ConfigMap, or as arguments of its container.
var (
	isolationSetting = regexp.MustCompile(`"namespaceIsolation"\s*:\s*(\w+)|--namespace-isolation(?:[= ]"?(true|false))?`)
	globalSetting    = regexp.MustCompile(`"globalNamespaces"\s*:\s*"([^"]+)"|--global-namespaces[= ]"?(\w[-\w,]*)`)
)

// isolationOf reports whether an object turns on the namespace isolation of Multus, and returns the namespaces whose
// definitions all pods may still use.
func isolationOf(o manifest.Object) (global []string, isolates bool) {
	if !strings.Contains(o.Text("metadata", "name"), "multus") {
		return nil, false
	}
	text := fmt.Sprint(o.Content["data"])
	walk(o.Content["spec"], func(m map[string]any) bool {
		if m["image"] != nil {
			text += fmt.Sprint(m["command"], m["args"])
		}
		return true
	})
	if match := isolationSetting.FindStringSubmatch(text); match == nil || match[1]+match[2] == "false" {
		return nil, false
	}
	if match := globalSetting.FindStringSubmatch(text); match != nil {
		return multus.SplitList(match[1] + match[2]), true
	}
	return []string{metav1.NamespaceDefault}, true
}

// readIsolation follows the configuration of Multus, unless the flag is set. A tenant can write such an object too, so
// each one can only narrow what the others allow.
func (c *converter) readIsolation(objects []manifest.Object) (others []manifest.Object) {
	hasFlag := c.NamespaceIsolation
	for _, o := range objects {
		global, isolates := isolationOf(o)
		if !isolates || len(devicePluginKeys(o.Content["data"])) > 0 {
			others = append(others, o)
		}
		if !isolates || hasFlag {
			continue
		}
		if c.NamespaceIsolation {
			// With several configurations, a namespace is global only if all of them say so.
			global = slices.DeleteFunc(global, func(name string) bool { return !slices.Contains(c.globalNamespaces, name) })
		}
		c.NamespaceIsolation = true
		c.globalNamespaces = global
		c.newSource(describe(o)).remarkf("it isolates namespaces, so a network admits only that of its definition, " +
			"unless that namespace is global")
	}
	return others
}

// isGlobal reports whether pods of other namespaces may use the attachment.
func (c *converter) isGlobal(a *attachment) bool {
	return !c.NamespaceIsolation || slices.Contains(c.globalNamespaces, a.name.Namespace)
}
