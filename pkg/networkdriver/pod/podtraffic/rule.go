// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package podtraffic defines a [Rule], which is something that the agent keeps in a pod for an interface. The packages
// below this directory are about a pod's traffic:
//
//   - policy, antispoof and bandwidth are the rules.
//   - firewall and xdpguard change the kernel for them.
//   - drops and tap report what happens to the pod's frames.
//
// [LiveNetworks] tells a rule that a setting of its network has changed.
//
// The executor applies the rules at each [Moment] in the order of their list, except at [Changed], where each rule has
// its own schedule. A failure during an attach fails the attach, in the stage "policy" unless the error names another.
// After a failure in a running pod, the claim's condition Healthy has the error, and the claim queue retries. A rule is
// never undone, because it ends with the pod's network namespace.
package podtraffic

import (
	"context"
	"time"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Rule is something that the agent keeps in a pod for an interface. Its methods run concurrently for different
// interfaces.
type Rule interface {
	// Traits returns what never changes about the rule.
	Traits() Traits
	// Applies reports from memory whether the rule concerns the interface at this moment. The methods below are called
	// only if it does.
	Applies(Target) bool
	// Outdated reports from memory whether the rule needs an update. It is asked at [Changed].
	Outdated(Target) bool
	// Fetch does the slow work that Apply needs, such as a request to the API server. It runs at [Preparing], and at
	// [Changed] without the claim's lock.
	Fetch(context.Context, Target) (Update, error)
	// Apply makes the pod's kernel agree with the target, and returns the interface with whatever the rule keeps in its
	// rows. It runs under the claim's lock, and the runtime may be waiting, so it makes no request to the API server. It
	// must be idempotent.
	Apply(Target) (podinterface.Interface, error)
}

// Traits are what never changes about a [Rule].
type Traits struct {
	// Name identifies the rule. Messages have it after "cannot update the", as in "bandwidth limit".
	Name string
	// MaxRetryDelay is the longest pause between two updates of an interface that stays outdated. The default is a
	// minute.
	MaxRetryDelay time.Duration
	// NoteFailure, if not nil, records a failed update in the interface's first row, for a rule that has a condition of
	// its own.
	NoteFailure func(row *tables.DRAAllocation, message string)
}

// Moment is an occasion to apply a [Rule]. Most rules need only [Entered] and [Changed].
type Moment int

const (
	// Preparing is after the setup of a device. Only Fetch runs, and its target has that one device.
	Preparing Moment = iota
	// Entering is before any of the pod's links moves.
	Entering
	// Entered is after a link of the interface has moved into the pod. The interface may still lack its addresses. The
	// pod's containers may be running, if the link has returned to them.
	Entered
	// Choosing is after an address step has chosen an address, and before the step sends from that address.
	Choosing
	// Addressing is before the interface gets an address that it did not enter with, also in a running pod.
	Addressing
	// Configured is after all interfaces of the pod have their addresses, and before the gate opens.
	Configured
	// Found is when a restarted agent finds the interface in its pod, before the runtime may create another container.
	Found
	// Changed is in the background, while a device of the interface is in its pod. It comes when the rule is outdated,
	// after a failed update, and once after each start of the agent.
	Changed
)

// Target is an interface at a moment. Its Link is nil for a device without a kernel interface, and for a link that the
// pod has moved into a namespace of its own.
type Target struct {
	podinterface.Interface
	At Moment
	// NetNS is the path of the pod's network namespace. It is empty at [Preparing].
	NetNS string
	// Pod has all devices of the interface's pod. It is nil at [Preparing].
	Pod []*tables.DRAAllocation
}

// Update is the result of [Rule.Fetch]. Most rules return the zero value, or only Follow.
type Update struct {
	// Follow, if not nil, writes the present setting into a shallow copy of the interface's network. Apply gets the
	// interface with that copy. The executor stores it in the journal and the claim once Apply has succeeded.
	Follow func(*types.Network)
	// Announce makes the executor announce the interface's addresses to its neighbors after Apply.
	Announce bool
	// Done, if not nil, is called when the update has ended.
	Done func()
}
