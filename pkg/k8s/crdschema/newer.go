// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package crdschema

import "github.com/cilium/networkdriver/api/v2alpha1"

// previousRelease is the release under whose CRDs the programs keep serving. A cluster has them during a rollback, and
// during an upgrade in which something else applies the CRDs later.
const previousRelease = "0.13.0"

// onWrite is what happens to a request that sets a field which the cluster's CRD lacks.
type onWrite int

const (
	// omit removes the field from the request. It suits a field without which the object still works.
	// A controller that sets such a field calls [Watcher.Omit] before it compares.
	omit onWrite = iota + 1
	// refuse fails the request. It suits a field that is written only after a user has asked for a new feature.
	refuse
)

// newerField is a field that the CRDs of the previous release lack. Its path has no indexes of lists.
type newerField struct {
	kind, path string
	onWrite    onWrite
}

// newerFields lists every field that was added since the previous release. Under that release's CRDs, such a field
// reads as unset even if it is stored. Unset must therefore mean what that release did, and must not lift a
// restriction. A CRD that lacks any other field is not usable. The API server erases the stored value with the
// object's next write, so the changelog must name the field under "Upgrading".
var newerFields = []newerField{
	{v2alpha1.NetworkKind, "status.hasServed", omit},
	{v2alpha1.NodeConfigKind, "status.interfaces", omit},
	{v2alpha1.NodeConfigKind, "status.moreInterfaces", omit},
}

// absentField is a newer field that the cluster's CRD lacks.
type absentField struct {
	newerField
	// resource is the CRD's plural name.
	resource string
}
