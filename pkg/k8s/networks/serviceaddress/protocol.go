// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serviceaddress

import (
	"slices"
	"time"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

const (
	// AskInterval is how often a standby asks the holder, and SilentIntervals is after how many the holder is silent.
	AskInterval, SilentIntervals = time.Second, 3
	// RefusalTime is how long a standby waits for the holder's refusal.
	RefusalTime = time.Second
	// pauseAfterRefusal keeps a standby that cannot reach a healthy holder from writing all the time.
	pauseAfterRefusal = 10 * time.Second
	// pauseAfterObstacle is the time between two probes of addresses that another host has.
	pauseAfterObstacle = 2 * time.Second
	// trustTime is how long an agent relies on what it has just done. A restore of etcd takes longer, so a restored
	// status cannot pass for the answer to a recent step.
	trustTime = 5 * time.Second
)

// Link is what an agent knows about the interface of a pod on its node.
type Link int

const (
	// LinkAbsent means that the interface is not in its pod, or is about to leave it.
	LinkAbsent Link = iota
	// LinkPresent means that the interface is in its pod.
	LinkPresent
	// LinkUnknown means that a restarted agent has not found the interface yet.
	LinkUnknown
)

// Holding is the node's record that one of its pods may have the addresses. It is written before they are added, and
// deleted after they are removed.
type Holding struct {
	Pod  Pod
	Term int64
	Link Link
	// IsDisturbed is true if the interface has lost an address, or has changed since the last announcement.
	IsDisturbed bool
}

// Node is what one agent knows beside the status.
type Node struct {
	Name string
	Now  time.Time
	// Holding is zero if no pod of the node has the addresses.
	Holding Holding
	// HasLostDevice is true if a pod of the Service's namespace and network has a device that the agent could not
	// restore. That device may have the addresses without a Holding.
	HasLostDevice bool
	// HolderLink and StandbyLink matter only for a pod on this node.
	HolderLink, StandbyLink Link
	// Hears is true if the holder has answered the standby's last question, and IsSilent if it has not answered for
	// SilentIntervals. Both are false at first, and after the holder or the standby has changed.
	Hears, IsSilent bool
	// Tested and Checked are the results of the action just before, if that was a [Test] or a [Check].
	Tested, Checked Result
	Memory          Memory
}

// Result says whether a pod has passed a [Test] or a [Check].
type Result struct {
	Pod Pod
	// Failure is empty if the pod has passed.
	Failure string
}

// Memory is what an agent keeps between two decisions. An agent starts with the zero value.
type Memory struct {
	took, gaveUp deed
	accepted     time.Time
	// requested is when the agent first saw its present request.
	requested time.Time
	// pausedUntil delays the standby's next attempt.
	pausedUntil time.Time
	announced   announcement
}

// deed is something that the agent has done in a term.
type deed struct {
	term int64
	at   time.Time
}

func (d deed) isRecent(term int64, now time.Time) bool { return d.term == term && isRecent(d.at, now) }

func isRecent(at, now time.Time) bool { return now.Sub(at) < trustTime }

// announcement changes whenever the neighbors may have heard another pod.
type announcement struct {
	term        int64
	formerNodes int
}

// Action is what an agent does before it decides again.
type Action int

const (
	// Wait lasts until the status or the node changes, or until [Decision.Until] if that is set.
	Wait Action = iota
	// Write replaces the status, unless that has changed.
	Write
	// Add records a [Holding] in the status's term, adds the addresses to the pod, and announces them.
	Add
	// Remove ends the announcements, removes the addresses from the pod, and deletes the [Holding].
	Remove
	// Test finds out whether the pod has a carrier, and whether its gateway, if any, answers.
	Test
	// Check finds out whether the pod can have the addresses.
	Check
)

// Decision is the result of [Decide].
type Decision struct {
	Action Action
	// Pod is the subject of Add, Remove, Test and Check.
	Pod Pod
	// Status is what to write.
	Status Status
	// Probes is true if a Check must look for other hosts with the addresses.
	Probes bool
	Until  time.Time
	// Memory replaces the agent's once the action has succeeded.
	Memory Memory
}

// Asks reports whether the node's standby must ask the holder. A standby never asks within one node, because the same
// agent would have to answer its request.
func Asks(s Status, node string) bool {
	return s.Standby.Node == node && s.Holder.Exists() && s.Holder.Node != node
}

// MustLeave reports whether the holder has to give the addresses up now. It usually waits for its standby.
func MustLeave(s Status) bool {
	leavesAtOnce := s.LeaveReason == v2alpha1.MovePodDeselected || s.LeaveReason == v2alpha1.MoveWithdrawn
	isAwaited := s.Handshake == v2alpha1.HandshakeAccepted || s.Handshake == v2alpha1.HandshakeRequested
	return leavesAtOnce || (s.LeaveReason != "" && isAwaited)
}

// Nodes returns the nodes whose agents must follow the status.
func Nodes(s Status) []string {
	nodes := append([]string{s.Holder.Node, s.Standby.Node}, s.FormerNodes...)
	return slices.DeleteFunc(nodes, func(node string) bool { return node == "" })
}

// Decide returns an agent's next step. The status may be outdated. The package's comment has the diagram.
func Decide(s Status, n Node) Decision {
	if s.Handshake != v2alpha1.HandshakeRequested {
		n.Memory.requested = time.Time{}
	}
	a := agent{Node: n, s: *s.DeepCopy()}
	holding := n.Holding
	if holding.Link == LinkUnknown {
		return a.wait()
	}
	isReplaced := !holding.Pod.Is(s.Holder) && s.Term >= holding.Term
	if holding.Pod.Exists() && (isReplaced || holding.Link == LinkAbsent) {
		return a.remove()
	}
	hasYielded := !n.HasLostDevice && (!holding.Pod.Exists() || holding.Pod.Is(s.Holder))
	if i := slices.Index(s.FormerNodes, n.Name); i >= 0 && hasYielded {
		a.s.FormerNodes = slices.Delete(a.s.FormerNodes, i, i+1)
		return a.write()
	}
	if s.Holder.Node == n.Name {
		if d := a.asHolder(); d.Action != Wait {
			return d
		}
	}
	if s.Standby.Node == n.Name && n.StandbyLink == LinkPresent {
		return a.asStandby()
	}
	return a.wait()
}

// agent is one decision in progress. Its methods change their own copies of the status and the memory.
type agent struct {
	Node
	s Status
}

func (a agent) asHolder() Decision {
	holder := a.s.Holder
	if a.HolderLink == LinkUnknown {
		return a.wait()
	}
	if !a.Holding.Pod.Is(holder) {
		return a.asHolderWithoutAddresses()
	}
	switch {
	case a.s.Term < a.Holding.Term: // etcd was restored.
		return a.take(holder)
	case MustLeave(a.s):
		return a.remove()
	case len(a.s.FormerNodes) > a.Memory.announced.formerNodes: // After a restore, such a node can have a later term.
		return a.take(holder)
	case a.Holding.IsDisturbed || a.Memory.announced != a.announcement():
		return a.add()
	case a.s.Handshake != v2alpha1.HandshakeRequested:
		return a.wait()
	case !a.Tested.Pod.Is(holder):
		return a.do(Test, holder)
	case a.Tested.Failure != "":
		return a.remove()
	}
	return a.say(v2alpha1.HandshakeRefused)
}

// asHolderWithoutAddresses is for a holder that is about to add the addresses, has just removed them, or has lost them.
func (a agent) asHolderWithoutAddresses() Decision {
	holder := a.s.Holder
	hasGivenUp := a.Memory.gaveUp.isRecent(a.s.Term, a.Now)
	if hasGivenUp || a.HolderLink == LinkAbsent || MustLeave(a.s) || a.s.Handshake == v2alpha1.HandshakeRequested {
		return a.stepDown(hasGivenUp)
	}
	if a.Memory.took.isRecent(a.s.Term, a.Now) && !a.Holding.Pod.Exists() {
		return a.add()
	}
	if !a.Checked.Pod.Is(holder) {
		return a.check(holder, true)
	}
	if obstacle := a.obstacle(); obstacle != "" {
		a.s.Obstacle = obstacle
		return a.stepDown(false)
	}
	return a.take(holder)
}

// stepDown frees the addresses. Only a holder that has really had them can tell the standby that no other pod has them.
func (a agent) stepDown(hasHad bool) Decision {
	a.s.Holder = Pod{}
	if !hasHad && a.HasLostDevice { // That device may be the holder's.
		a.s.FormerNodes = withFormerNode(a.s.FormerNodes, a.Name)
	}
	if hasHad && a.s.Handshake == v2alpha1.HandshakeAccepted {
		return a.say(v2alpha1.HandshakeReleased)
	}
	return a.write()
}

func (a agent) asStandby() Decision {
	switch {
	case a.Holding.Pod.Is(a.s.Standby): // etcd was restored.
		return a.take(a.s.Standby)
	case !a.s.Holder.Exists():
		return a.takeFree()
	case a.s.Handshake == v2alpha1.HandshakeRequested:
		return a.takeOver()
	case a.s.LeaveReason != "" && a.s.Handshake != v2alpha1.HandshakeAccepted:
		a.Memory.accepted = a.Now
		return a.say(v2alpha1.HandshakeAccepted)
	case a.Hears && (a.s.Handshake == v2alpha1.HandshakeRefused || a.s.Handshake == v2alpha1.HandshakeCutOff):
		a.Memory.pausedUntil = time.Time{}
		a.s.Obstacle = ""
		return a.say("")
	case a.IsSilent:
		return a.request()
	}
	return a.wait()
}

// takeFree takes addresses that have no holder.
func (a agent) takeFree() Decision {
	standby := a.s.Standby
	if a.s.Obstacle != "" && a.Now.Before(a.Memory.pausedUntil) {
		return a.waitUntil(a.Memory.pausedUntil)
	}
	if !a.Checked.Pod.Is(standby) {
		isHandedOver := a.s.Handshake == v2alpha1.HandshakeReleased && isRecent(a.Memory.accepted, a.Now)
		return a.check(standby, !isHandedOver)
	}
	obstacle := a.obstacle()
	if obstacle == "" {
		return a.take(standby)
	}
	a.Memory.pausedUntil = a.Now.Add(pauseAfterObstacle)
	if obstacle == a.s.Obstacle {
		return a.waitUntil(a.Memory.pausedUntil)
	}
	a.s.Obstacle = obstacle
	return a.write()
}

// request asks for the addresses of a silent holder, unless the standby itself is cut off.
func (a agent) request() Decision {
	switch {
	case a.s.Handshake == v2alpha1.HandshakeRefused && a.s.Gateway == "":
		// Nothing shows that this pod reaches any host. A second request could succeed while the holder's agent restarts.
		return a.wait()
	case a.Now.Before(a.Memory.pausedUntil):
		return a.waitUntil(a.Memory.pausedUntil)
	case !a.Tested.Pod.Is(a.s.Standby):
		return a.do(Test, a.s.Standby)
	case a.Tested.Failure == "":
		a.Memory.pausedUntil = a.Now.Add(pauseAfterRefusal)
		return a.say(v2alpha1.HandshakeRequested)
	}
	a.Memory.pausedUntil = a.Now.Add(AskInterval)
	if a.s.Handshake == v2alpha1.HandshakeCutOff || a.s.Handshake == v2alpha1.HandshakeAccepted {
		return a.waitUntil(a.Memory.pausedUntil)
	}
	return a.say(v2alpha1.HandshakeCutOff)
}

// takeOver takes the requested addresses once the holder has had its time to refuse.
func (a agent) takeOver() Decision {
	if !a.IsSilent {
		a.Memory.pausedUntil = time.Time{}
		return a.say("")
	}
	if a.Memory.requested.IsZero() {
		a.Memory.requested = a.Now
	}
	if due := a.Memory.requested.Add(RefusalTime); a.Now.Before(due) {
		return a.waitUntil(due)
	}
	if !a.Checked.Pod.Is(a.s.Standby) {
		return a.check(a.s.Standby, true)
	}
	if obstacle := a.obstacle(); obstacle != "" {
		a.s.Obstacle = obstacle
		return a.say(v2alpha1.HandshakeRefused)
	}
	return a.take(a.s.Standby)
}

// obstacle returns why the checked pod cannot take the addresses. A probe can miss a pod of the same node.
func (a agent) obstacle() string {
	if a.Holding.Pod.Exists() {
		return "another pod on node " + a.Name + " has the address"
	}
	return a.Checked.Failure
}

// take makes the pod the holder in a new term.
func (a agent) take(pod Pod) Decision {
	if !pod.Is(a.s.Holder) {
		a.s.UnreportedMove = a.cause()
		a.s.FormerNodes = withFormerNode(a.s.FormerNodes, a.s.Holder.Node)
		a.s.Holder = pod
		a.s.Standby = Pod{}
		a.s.LeaveReason = ""
	}
	a.s.Term = max(a.s.Term+1, a.Holding.Term+1, a.Now.UnixMilli())
	a.s.Obstacle = ""
	a.Memory = Memory{took: deed{a.s.Term, a.Now}, announced: announcement{formerNodes: len(a.s.FormerNodes)}}
	return a.say("")
}

// cause returns why the standby takes the addresses.
func (a agent) cause() v2alpha1.MoveCause {
	switch {
	case a.Holding.Pod.Exists():
		return v2alpha1.MoveRestored
	case a.s.Handshake == v2alpha1.HandshakeRequested:
		return v2alpha1.MoveHolderSilent
	case a.s.LeaveReason != "":
		return a.s.LeaveReason
	}
	return v2alpha1.MovePodGone
}

// withFormerNode adds a node, which may be empty. A node beyond the limit still yields, but no announcement follows.
func withFormerNode(nodes []string, node string) []string {
	if node == "" || slices.Contains(nodes, node) || len(nodes) >= v2alpha1.MaxFormerNodes {
		return nodes
	}
	return append(nodes, node)
}

func (a agent) announcement() announcement { return announcement{a.s.Term, len(a.s.FormerNodes)} }

func (a agent) add() Decision {
	a.Memory.announced = a.announcement()
	return a.do(Add, a.s.Holder)
}

func (a agent) remove() Decision {
	a.Memory.gaveUp = deed{a.Holding.Term, a.Now}
	return a.do(Remove, a.Holding.Pod)
}

func (a agent) check(pod Pod, probes bool) Decision {
	return Decision{Action: Check, Pod: pod, Probes: probes, Memory: a.Memory}
}

func (a agent) say(message v2alpha1.Handshake) Decision {
	a.s.Handshake = message
	return a.write()
}

func (a agent) do(action Action, pod Pod) Decision {
	return Decision{Action: action, Pod: pod, Memory: a.Memory}
}

func (a agent) write() Decision { return Decision{Action: Write, Status: a.s, Memory: a.Memory} }

func (a agent) wait() Decision { return Decision{Memory: a.Memory} }

func (a agent) waitUntil(due time.Time) Decision { return Decision{Until: due, Memory: a.Memory} }
