// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diff

import (
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/ndev/spelling"
)

// maxTypos is how far a mistyped kind may be from one of ours. Every kind of Cilium is further away.
const maxTypos = 3

// meantKind returns the driver's kind that an object has or was meant to have, or "" for another program's object.
func meantKind(typed schema.GroupVersionKind) string {
	const prefix = "ciliumnetworkdriver"
	kind := strings.ToLower(strings.TrimSpace(typed.Kind))
	isShort := typed.GroupVersion() == v2alpha1.SchemeGroupVersion && !strings.HasPrefix(kind, "cilium")
	if isShort { // The manual leaves the prefix out.
		kind = prefix + strings.TrimPrefix(kind, "networkdriver")
	}
	ours := map[string]string{}
	for _, name := range []string{
		v2alpha1.NetworkKind, v2alpha1.ClusterConfigKind, v2alpha1.NodeConfigKind, v2alpha1.AddressKind,
		v2alpha1.PrefixSetKind, v2alpha1.PeerSetKind, v2alpha1.GUIDBlockKind,
	} {
		ours[strings.ToLower(name)] = name
	}
	closest, typos := spelling.Closest(kind, slices.Sorted(maps.Keys(ours)))
	if typos > maxTypos && !strings.HasPrefix(kind, prefix) { // Only the driver's kinds have the prefix.
		return ""
	}
	return ours[closest]
}
