// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package announcement is how the operator tells an agent that a setting which running pods follow has changed.
//
// An agent does not watch a network, whose status changes with every pod of the cluster. For each of the
// [v2alpha1.CiliumNetworkDriverNetworkSpec.LiveSettings], an annotation of the NodeConfig lists the values of the
// node's networks, as in "lan=10000000/0 storage=0/500000". The agent reads a network only while one of its own pods
// has another value than that. The network decides, because the annotation is stale while the operator is down.
package announcement

import (
	"maps"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Annotations returns the keys of the annotations, sorted.
func Annotations() []string {
	return slices.Sorted(maps.Keys(new(v2alpha1.CiliumNetworkDriverNetworkSpec).LiveSettings()))
}

// Format returns an annotation's value. It leaves out the networks that do not have the setting.
func Format(byNetwork map[string]string) string {
	var words []string
	for _, network := range slices.Sorted(maps.Keys(byNetwork)) {
		if value := byNetwork[network]; value != "" {
			words = append(words, network+"="+value)
		}
	}
	return strings.Join(words, " ")
}

// Parse is the reverse of [Format]. It skips what it cannot read.
func Parse(annotation string) map[string]string {
	byNetwork := map[string]string{}
	for word := range strings.FieldsSeq(annotation) {
		if network, value, found := strings.Cut(word, "="); found {
			byNetwork[network] = value
		}
	}
	return byNetwork
}
