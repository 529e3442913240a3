// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serviceaddress

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

const (
	// answerTime is how long a standby's agent has for its step in a move, before another pod gets its turn.
	answerTime = 3 * time.Second
	// turnTime replaces answerTime once the agent has answered, and something else delays the move.
	turnTime = 30 * time.Second
)

// Service is what the operator knows about a Service and its pods.
type Service struct {
	Now time.Time
	// Addresses are those that the status should have. There are none if no pod may keep the present ones.
	Addresses         []string
	Gateway, Selector string
	// Pods are the interfaces of the selected pods that can have the addresses, with the newest pod first.
	Pods []Candidate
	// IsHolderDeselected is true if the holder's pod exists, and the selector does not match it.
	IsHolderDeselected bool
	// Claimant is the pod whose claim reports the addresses in the latest term, which is ClaimantTerm.
	Claimant     Pod
	ClaimantTerm int64
	// GoneNodes are deleted or out of service, so none of their pods runs.
	GoneNodes []string
}

// Candidate is an interface that can have the addresses.
type Candidate struct {
	Pod Pod
	// Flaw is why it should not have them, or is empty if it is ready.
	Flaw v2alpha1.MoveCause
}

// Plan returns the status that the operator wants. again is when to plan again without a change, or zero. The operator
// never takes the addresses from a holder whose node exists, and never gives them to a pod that lacks them.
func Plan(s Status, service Service) (_ Status, again time.Time) {
	p := planner{Service: service, s: *s.DeepCopy()}
	p.s.UnreportedMove = ""
	p.forgetGoneNodes()
	p.followAnnotation()
	p.followClaimant()
	p.judgeHolder()
	again = p.chooseStandby()
	return p.s, again
}

// HasReadyHolder reports whether a ready pod has the addresses.
func HasReadyHolder(s Status) bool { return s.Holder.Exists() && s.LeaveReason == "" }

// MayBeInUse reports whether a pod may still answer for the addresses.
func MayBeInUse(s Status) bool { return s.Holder.Exists() || len(s.FormerNodes) > 0 }

type planner struct {
	Service
	s Status
}

func (p *planner) forgetGoneNodes() {
	isGone := func(node string) bool { return slices.Contains(p.GoneNodes, node) }
	p.s.FormerNodes = slices.DeleteFunc(p.s.FormerNodes, isGone)
	if isGone(p.s.Holder.Node) {
		p.s.Holder = Pod{}
		p.s.LeaveReason = v2alpha1.MovePodGone
	}
}

// followAnnotation changes the addresses while no pod has them.
func (p *planner) followAnnotation() {
	if !p.s.Holder.Exists() && !slices.Equal(p.s.Addresses, p.Addresses) {
		p.s.Addresses = p.Addresses
		p.s.LeaveReason = v2alpha1.MoveFirstUse
		p.s.Handshake = ""
		p.s.Obstacle = ""
	}
	if !p.isWithdrawn() {
		p.s.Gateway = p.Gateway
		p.s.Selector = p.Selector
	}
}

func (p *planner) isWithdrawn() bool {
	return len(p.Addresses) == 0 || !slices.Equal(p.s.Addresses, p.Addresses)
}

// followClaimant corrects a status that a restore of etcd has set back. Any agent can write such a claim, so it makes a
// pod the holder only after the holder or the standby has found the addresses in use.
func (p *planner) followClaimant() {
	if p.ClaimantTerm <= p.s.Term {
		return
	}
	claimant, isSelected := p.find(p.Claimant)
	switch {
	case isSelected && p.s.Obstacle != "":
		p.s.FormerNodes = withFormerNode(p.s.FormerNodes, p.s.Holder.Node)
		p.s.Holder = claimant.Pod
	case !isSelected: // The term makes it yield.
		p.s.FormerNodes = withFormerNode(p.s.FormerNodes, p.Claimant.Node)
	case p.s.Holder.Exists() && !p.s.Holder.Is(p.Claimant): // If the holder has the addresses too, it begins a later term.
		p.s.FormerNodes = withFormerNode(p.s.FormerNodes, p.Claimant.Node)
		return
	default:
		return
	}
	p.s.Term = p.ClaimantTerm
	p.s.Handshake = ""
	p.s.Obstacle = ""
}

func (p *planner) find(pod Pod) (Candidate, bool) {
	for _, c := range p.Pods {
		if c.Pod.Is(pod) {
			return c, true
		}
	}
	return Candidate{}, false
}

// judgeHolder sets the reason to leave. Without a holder, the last reason stays as the cause of the next move.
func (p *planner) judgeHolder() {
	holder, isCandidate := p.find(p.s.Holder)
	switch {
	case p.isWithdrawn():
		p.s.LeaveReason = v2alpha1.MoveWithdrawn
	case !p.s.Holder.Exists():
	case isCandidate:
		p.s.Holder = holder.Pod
		p.s.LeaveReason = holder.Flaw
	case p.IsHolderDeselected:
		p.s.LeaveReason = v2alpha1.MovePodDeselected
	default:
		p.s.LeaveReason = v2alpha1.MovePodGone
	}
	if !HasReadyHolder(p.s) {
		if p.s.UnreadySince.IsZero() {
			p.s.UnreadySince = p.now()
		}
		return
	}
	p.s.UnreadySince = metav1.Time{}
	if p.s.Handshake == v2alpha1.HandshakeAccepted {
		p.s.Handshake = ""
	}
}

// now is rounded as the API server stores it.
func (p *planner) now() metav1.Time { return metav1.NewTime(p.Now.Truncate(time.Second)) }

// chooseStandby returns the time at which another pod would get its turn, or zero.
func (p *planner) chooseStandby() (again time.Time) {
	var ready []Pod
	for _, c := range p.Pods {
		if c.Flaw == "" && !c.Pod.Is(p.s.Holder) && !p.isWithdrawn() {
			ready = append(ready, c.Pod)
		}
	}
	present := slices.IndexFunc(ready, p.s.Standby.Is)
	isTaking := present >= 0 && (p.s.Handshake == v2alpha1.HandshakeRequested || !p.s.Holder.Exists())
	hasTurn := present >= 0 && !p.s.StandbySince.IsZero()
	switch {
	case len(ready) == 0:
		p.name(Pod{})
	case HasReadyHolder(p.s) && !isTaking:
		// Only a pod on another node can replace a dead node.
		elsewhere := slices.IndexFunc(ready, func(pod Pod) bool { return pod.Node != p.s.Holder.Node })
		p.name(ready[max(elsewhere, 0)])
	case hasTurn && !p.Now.Before(p.endOfTurn()):
		p.name(ready[(present+1)%len(ready)])
	case hasTurn || isTaking:
		p.name(ready[present])
	default:
		p.name(ready[0])
	}
	if HasReadyHolder(p.s) || len(ready) == 0 {
		p.s.StandbySince = metav1.Time{}
		return time.Time{}
	}
	if p.s.StandbySince.IsZero() {
		p.s.StandbySince = p.now()
	}
	if len(ready) == 1 {
		return time.Time{}
	}
	return p.endOfTurn()
}

// endOfTurn returns when the standby has had enough time. Its agent may be down, or its node may be dead.
func (p *planner) endOfTurn() time.Time {
	hasAnswered := p.s.Obstacle != "" || (p.s.Holder.Exists() && p.s.Handshake != "")
	if hasAnswered {
		return p.s.StandbySince.Add(turnTime)
	}
	return p.s.StandbySince.Add(answerTime)
}

// name makes the pod the standby. What a former standby has said does not hold for it.
func (p *planner) name(standby Pod) {
	if !standby.Is(p.s.Standby) && (standby.Exists() || p.s.Standby.Exists()) {
		p.s.StandbySince = metav1.Time{}
		p.s.Handshake = ""
		if p.s.Holder.Exists() {
			p.s.Obstacle = ""
		}
	}
	p.s.Standby = standby
}
