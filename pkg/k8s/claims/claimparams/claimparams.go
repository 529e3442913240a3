// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package claimparams describes each claim parameter once, for the agent, the plugin, the chart's admission policy and
// the reference.
package claimparams

import (
	"encoding/json"
	"iter"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1/ifsysctl"
)

// Limits that other code needs too.
const MaxVLAN, MaxMTU, MaxAddresses, MaxRoutes = 4094, 65535, 16, 64

// Type is the JSON type of a parameter.
type Type string

// The types.
const Bool, String, Integer, List, Object Type = "bool", "string", "integer", "list", "object"

// Parameter describes a claim parameter. A permission that is left out is refused.
type Parameter struct {
	// Name is also the JSON name of a field of types.DeviceConfig.
	Name string
	Type Type
	// Min and Max limit an Integer, or the length of a List.
	Min, Max int
	// Example is a valid Object. Sysctls are its keys if it holds sysctls.
	Example string
	Sysctls ifsysctl.Names

	// NetworkOnly says which values a claim may set in a pool with claims: NetworkOnly.
	NetworkOnly *Rule
	// Survives lets a claim in such a pool keep those values after its DeviceClass has changed them. Leave it out if
	// the agent trusts a value more when it comes from a class.
	Survives bool
	// ClassOnly keeps the claims of every pool from setting the parameter.
	ClassOnly bool
	// LeavesNetwork does so on a network, whose rules and policies the pod could bypass with the parameter.
	LeavesNetwork bool

	// Userspace and Chooses word a refusal. The parameter gives access to device files, or chooses the named thing.
	Userspace bool
	Chooses   string
	// WithCNI tells the user of an AllocateOnly pool how a CNI plugin can have the same effect, if one can.
	WithCNI string
	// Doc is the text in the reference.
	Doc string
}

// All returns the parameters in the order in which they are checked.
func All() iter.Seq[Parameter] { return slices.Values(table) }

// Rule allows some values of a parameter.
type Rule struct {
	// Doc names them in the reference.
	Doc string
	// allows gets decoded JSON. onNetwork is true if the device joins a network.
	allows func(value any, onNetwork bool) bool
}

func (r *Rule) allow(value any, onNetwork bool) bool { return r != nil && r.allows(value, onNetwork) }

var (
	always = &Rule{"Yes", func(any, bool) bool { return true }}
	// admission.CheckChosen asks the network once it has been read.
	networkDecides = &Rule{"With `allowChosenMAC`", func(_ any, onNetwork bool) bool { return onNetwork }}
	// An address with a prefix length is not one of a network.
	staticIPs = &Rule{"Static IPs", func(value any, _ bool) bool {
		text, err := json.Marshal(value)
		return err == nil && !strings.Contains(string(text), "/")
	}}
	// These fields of cni change only the pod's own routes and sysctls.
	onlyInPod = &Rule{"Some fields", func(value any, _ bool) bool {
		cni, _ := value.(map[string]any)
		sourceRouting, _ := cni["sourceRouting"].(map[string]any)
		return hasOnly(cni, "plugin", "before", "replaceDefaultRoutes", "sourceRouting") &&
			hasOnly(sourceRouting, "table", "keepSubnetRoutes")
	}}
)

func hasOnly(object map[string]any, fields ...string) bool {
	for name := range object {
		if !slices.Contains(fields, name) {
			return false
		}
	}
	return true
}

// Config is a set of parameters that encodes as their JSON object.
type Config interface {
	// Parameters returns the names of those that are set.
	Parameters() []string
}

// Reserved returns those of the configuration's parameters that a claim in a NetworkOnly pool may not set.
func Reserved(config Config, onNetwork bool) (reserved []Parameter) {
	var values map[string]any
	raw, err := json.Marshal(config)
	if err == nil {
		err = json.Unmarshal(raw, &values)
	}
	set := config.Parameters()
	for _, p := range table {
		if slices.Contains(set, p.Name) &&
			(err != nil || p.ClassOnly || !p.NetworkOnly.allow(values[p.Name], onNetwork)) {
			reserved = append(reserved, p)
		}
	}
	return reserved
}

// Survives reports whether a claim in a NetworkOnly pool may keep a value, from decoded JSON, that its class has lost.
func Survives(name string, value any) bool {
	return slices.ContainsFunc(table, func(p Parameter) bool {
		return p.Name == name && p.Survives && p.NetworkOnly.allow(value, false)
	})
}
