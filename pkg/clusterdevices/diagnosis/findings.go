// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Finding describes a problem and its fix.
type Finding struct {
	Kind Kind `json:"kind"`
	// What describes the problem.
	What string `json:"what"`
	// Seen is the time of the event that the finding rests on. It is zero for a finding about the present state.
	Seen metav1.Time `json:"seen,omitzero"`
	// Do describes the fix.
	Do string `json:"do"`
	// See is the documentation page and section with more details.
	See string `json:"see,omitempty"`
	// IsAgentLockedOut is true if the API server rejects the agent of the pod's node, which cannot report that itself.
	IsAgentLockedOut bool `json:"-"`
}

// Sections of the documentation that findings point to.
const (
	seePending      = "troubleshooting/pod-does-not-start.md#pod-stays-pending"
	seeScheduler    = "operations/scheduling.md#pods-with-several-networks"
	seeAutoscaler   = "operations/scheduling.md#coming-from-a-device-plugin"
	seeCreating     = "troubleshooting/pod-does-not-start.md#pod-stays-in-containercreating"
	seeNoInterface  = "troubleshooting/pod-has-no-traffic.md#pod-runs-but-has-no-interface"
	seeNotUp        = "troubleshooting/pod-does-not-start.md#an-interface-is-not-up"
	seeNoDevices    = "troubleshooting/pod-does-not-start.md#no-devices-in-the-slices"
	seeAgent        = "troubleshooting/pod-does-not-start.md#agent-is-not-ready"
	seeRemoval      = "installation/inside-cilium.md#ciliums-own-commands"
	seeGate         = "troubleshooting/pod-does-not-start.md#the-container-gate"
	seeHealth       = "troubleshooting/manual-repairs.md#a-device-is-unhealthy"
	seeTerminating  = "troubleshooting/manual-repairs.md#pod-stays-in-terminating"
	seeDrops        = "troubleshooting/pod-has-no-traffic.md#the-driver-drops-the-pods-frames"
	seePolicy       = "security/network-policy.md#check-the-result"
	seeDuplicate    = "configuration/subnets-and-ranges.md#duplicate-addresses"
	seeMultus       = "migration/annotations.md#rules"
	seeCapabilities = "security/what-a-pod-may-do.md#limit-pod-capabilities"
	seePod          = "usage/write-your-own-claims.md#3-a-pod"
	seeShared       = "usage/write-your-own-claims.md#one-pod-per-claim"
	seeGroup        = "usage/write-your-own-claims.md#pod-groups"
	seeNever        = "usage/join-a-network.md#never-run-without-the-device"
)

// find follows the pod's path, and reports each step that fails for a reason of its own. It leaves out what is a mere
// consequence of an earlier failure, so the first finding is the cause for which the pod waits.
func (t *diagnoser) find() {
	t.checkTermination()
	if len(t.Missing) == 0 {
		t.checkRequest()
		t.checkClasses()
		t.checkSearch()
		t.checkNodes()
		t.checkAllocation()
		t.checkStart()
		t.checkRunning()
	}
	t.checkStrayAddresses()
}

// checkRunning has the steps that also concern a pod whose containers run.
func (t *diagnoser) checkRunning() {
	t.checkTraffic()
	t.checkOutdated()
	t.checkRisks()
	t.checkEphemeralContainers()
}

// checkStart reports the first failing step on the pod's node, because each of these steps needs the previous one.
func (t *diagnoser) checkStart() {
	if len(t.Missing) > 0 {
		t.checkNetworks() // No agent has looked at them yet.
		return
	}
	for _, step := range []func(){t.checkPrepare, t.checkAdminAccess, t.checkAttach, t.checkSandbox, t.checkContainers} {
		step()
		if len(t.Missing) > 0 {
			return
		}
	}
}

// add adds a finding, unless another device or request has had the same one.
func (t *diagnoser) add(f Finding) {
	if !slices.ContainsFunc(t.Missing, func(known Finding) bool { return known.What == f.What && known.Do == f.Do }) {
		t.Missing = append(t.Missing, f)
	}
}

// missing adds a finding with a formatted cause.
func (t *diagnoser) missing(kind Kind, see, do, what string, args ...any) {
	t.add(Finding{Kind: kind, What: fmt.Sprintf(what, args...), Do: do, See: see})
}

// advise adds a finding about a subject such as a node or a device.
func (t *diagnoser) advise(kind Kind, see, subject string, a advice.Advice) {
	t.missing(kind, see, a.Fix, "%s: %s", subject, a.Cause)
}
