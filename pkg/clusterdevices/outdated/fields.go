// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package outdated

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// fields maps the paths of a network's fields to their values as text.
type fields map[string]string

// apiPath returns the path of the network's field for that of a stored setting. Most have the same.
func apiPath(stored string) string {
	for _, renamed := range []struct{ stored, api string }{
		{"link.sizes.gso", "interface.gsoMaxSize"},
		{"link.sizes.gro", "interface.groMaxSize"},
		{"link.sizes.gsoIPv4", "interface.gsoIPv4MaxSize"},
		{"link.sizes.groIPv4", "interface.groIPv4MaxSize"},
		{"link.tuning", "interface"},
		{"link", "interface"},
		{"derive.nexthopOffset", "policyRouting.derive.nexthopNetAddrOffset"},
		{"derive.dstPrefixLen", "policyRouting.derive.routeDstPrefixLen"},
		{"podCapabilities", "device.podCapabilities"},
		{"railIfName", "rails.podIfName"},
		{"trafficClass", "rdma.trafficClass"},
	} {
		if stored == renamed.stored || strings.HasPrefix(stored, renamed.stored+".") {
			return renamed.api + stored[len(renamed.stored):]
		}
	}
	return stored
}

// add adds the values of an object's JSON below a path, which may be empty.
func (f fields) add(path string, object any) {
	var tree any
	text, _ := json.Marshal(object) // The settings have only plain values.
	_ = json.Unmarshal(text, &tree)
	f.addTree(path, tree)
}

func (f fields) addTree(path string, tree any) {
	children, isObject := tree.(map[string]any)
	if !isObject {
		text, _ := json.Marshal(tree)
		f[apiPath(path)] = strings.ReplaceAll(string(text), `"`, "")
	}
	for name, child := range children {
		f.addTree(strings.TrimPrefix(path+"."+name, "."), child)
	}
}

// compare returns a sentence for each field that differs.
func compare(had, now fields) (found []string) {
	all := maps.Clone(had)
	maps.Copy(all, now)
	for _, field := range slices.Sorted(maps.Keys(all)) {
		if had[field] != now[field] {
			found = append(found, fmt.Sprintf("its %s is %s, but the network's is now %s",
				field, cmp.Or(had[field], "unset"), cmp.Or(now[field], "unset")))
		}
	}
	return found
}
