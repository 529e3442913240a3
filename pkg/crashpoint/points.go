// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package crashpoint names the places in the driver where tests inject a crash. In a build with the tag crashpoints, a
// test can make the process exit, stop, block or panic there. In any other build, [Here] is empty and the program
// contains none of this package.
//
// To arm a point, write a file with its name to [Dir]. The file contains an action, optionally followed by a space and
// a delay. The action runs once, because the file first gets the suffix [Reached].
package crashpoint

// Point is a place in the driver.
type Point string

// Dir is the directory on the node whose files arm crash points. It is inside the journal directory, which an agent in
// a pod also sees.
const Dir = "/run/cilium/networkdriver/crashpoints"

// Reached is appended to the name of a point's file when the driver reaches the point.
const Reached = ".reached"

// The actions that a point can perform.
const (
	// Kill kills the process at once.
	Kill = "KILL"
	// Stop stops the whole process until it receives SIGCONT.
	Stop = "STOP"
	// Block blocks the goroutine that reached the point until the renamed file is removed. Other goroutines keep
	// running.
	Block = "BLOCK"
	// Panic panics in the goroutine that reached the point. It takes no delay.
	Panic = "PANIC"
)

// The points, in the order in which a claim's life cycle reaches them.
const (
	JournalBefore   Point = "crashpoint-journal-before"
	JournalAfter    Point = "crashpoint-journal-after"
	AddressBefore   Point = "crashpoint-address-before"
	AddressAfter    Point = "crashpoint-address-after"
	SetupBefore     Point = "crashpoint-setup-before"
	DriverChosen    Point = "crashpoint-driver-chosen"
	DriverUnbound   Point = "crashpoint-driver-unbound"
	DriverBound     Point = "crashpoint-driver-bound"
	SetupAfter      Point = "crashpoint-setup-after"
	StatusBefore    Point = "crashpoint-status-before"
	StatusAfter     Point = "crashpoint-status-after"
	RowBefore       Point = "crashpoint-row-before"
	RowAfter        Point = "crashpoint-row-after"
	Prepared        Point = "crashpoint-prepared"
	SandboxRun      Point = "crashpoint-sandbox-run"
	AttachBefore    Point = "crashpoint-attach-before"
	AttachMoved     Point = "crashpoint-attach-moved"
	MetadataBefore  Point = "crashpoint-metadata-before"
	MetadataAfter   Point = "crashpoint-metadata-after"
	CDIBefore       Point = "crashpoint-cdi-before"
	CDIAfter        Point = "crashpoint-cdi-after"
	DetachBefore    Point = "crashpoint-detach-before"
	DetachMoved     Point = "crashpoint-detach-moved"
	DetachRestored  Point = "crashpoint-detach-restored"
	SandboxStopped  Point = "crashpoint-sandbox-stopped"
	UnprepareBefore Point = "crashpoint-unprepare-before"
	FreeBefore      Point = "crashpoint-free-before"
	DriverCleared   Point = "crashpoint-driver-cleared"
	DriverReleased  Point = "crashpoint-driver-released"
	DriverBack      Point = "crashpoint-driver-back"
	FreeVLAN        Point = "crashpoint-free-vlan"
	FreeAfter       Point = "crashpoint-free-after"
	AddressReturned Point = "crashpoint-address-returned"
	Forgotten       Point = "crashpoint-forgotten"
	Unprepared      Point = "crashpoint-unprepared"
	PublishBefore   Point = "crashpoint-publish-before"
	PublishAfter    Point = "crashpoint-publish-after"
	RestoreBefore   Point = "crashpoint-restore-before"
	RestoreRows     Point = "crashpoint-restore-rows"
)

// The points outside a claim's life cycle.
const (
	// AgentTimer is in a job of the agent, which reaches it every two seconds.
	AgentTimer Point = "crashpoint-agent-timer"
	// OperatorPlan is reached by each operator after a change of a ClusterConfig, and OperatorWrite by the leader's
	// reconcilers of NodeConfigs and statuses.
	OperatorPlan  Point = "crashpoint-operator-plan"
	OperatorWrite Point = "crashpoint-operator-write"
)

// Points returns the points of a claim's life cycle, in their order.
func Points() []Point {
	return []Point{
		JournalBefore, JournalAfter, AddressBefore, AddressAfter, SetupBefore, DriverChosen, DriverUnbound, DriverBound, SetupAfter,
		StatusBefore, StatusAfter, RowBefore, RowAfter, Prepared,
		SandboxRun, AttachBefore, AttachMoved, MetadataBefore, MetadataAfter, CDIBefore, CDIAfter,
		DetachBefore, DetachMoved, DetachRestored, SandboxStopped,
		UnprepareBefore, FreeBefore, DriverCleared, DriverReleased, DriverBack, FreeVLAN, FreeAfter, AddressReturned, Forgotten, Unprepared,
		PublishBefore, PublishAfter, RestoreBefore, RestoreRows,
	}
}
