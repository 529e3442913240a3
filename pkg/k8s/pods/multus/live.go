// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package multus

import "strings"

// These annotations of a DeviceClass publish it for the NetworkAttachmentDefinitions (NADs) that the operator converts.
// The converter writes all but the first, which is the administrator's decision.
const (
	// ClassNamespacesAnnotation lists the namespaces whose NADs may use the class, or is "*".
	ClassNamespacesAnnotation = "networkdriver.cilium.io/nad-namespaces"
	// ClassDeviceAnnotation is what a NAD must ask for to get the class: an extended resource, or a description such as
	// "macvlan eth1 bridge".
	ClassDeviceAnnotation = "networkdriver.cilium.io/nad-device"
	// ClassPoolsAnnotation lists the pools that the class selects. The networks of the NADs are limited to them.
	ClassPoolsAnnotation = "networkdriver.cilium.io/nad-pools"
	// ClassMTUAnnotation is the MTU of an extended resource's devices, for the NADs that set none.
	ClassMTUAnnotation = "networkdriver.cilium.io/nad-mtu"
)

// These link templates and networks to their NADs. The operator changes no object without its annotation.
const (
	// DigestAnnotation identifies the input from which a template was converted.
	DigestAnnotation = "networkdriver.cilium.io/nad-digest"
	// DefinitionsAnnotation lists the NADs that share a network, as NAMESPACE/NAME.
	DefinitionsAnnotation = "networkdriver.cilium.io/nads"
)

// SplitList returns the comma-separated names in the value of an annotation.
func SplitList(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }

// LiveNetworkPrefix and a digest form the names of the networks that the operator creates for NADs.
const LiveNetworkPrefix = "nad-"

// IsLiveNetworkName reports whether a name has that form.
func IsLiveNetworkName(name string) bool {
	digest, found := strings.CutPrefix(name, LiveNetworkPrefix)
	return found && len(digest) == 16 && strings.Trim(digest, "0123456789abcdef") == ""
}
