// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serviceaddress

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// The promises of a Service's address, as the model can see them.
const (
	onReadyPod     = "the address is on a ready pod whenever there is one"
	keptUntilReady = "a pod keeps the address until another is ready"
	leavesSelector = "a pod that leaves the selector loses the address"
	neverMovesBack = "the address never moves by itself"
	neverTwoPods   = "two pods have the address only after a takeover"
	formerYields   = "a former holder yields once its agent reaches the API server"
	winnerLearned  = "the clients end up at the pod that has the address"
	fitHolderStays = "a connected holder refuses a takeover"
	cutOffWaits    = "a standby that is cut off requests nothing"
	deadReplaced   = "a dead node is replaced in seconds"
	stillInOutage  = "nothing moves while the API server is down"
	keptInRestore  = "the pod that has the address keeps it in a restore"
	probedFirst    = "the address is probed before its first use"
	freedAtEnd     = "deleting the Service frees the address"
)

const (
	// reactionTime is what an undisturbed agent needs for a few steps.
	reactionTime = time.Second
	// staleTime is the longest that anyone acts on something outdated while it reaches the API server.
	staleTime = maxLag + reactionTime
)

// judge remembers what the promises depend on. It never reads an agent's memory.
type judge struct {
	// broken is the first promise that has not held, and story is what has led to it.
	broken string
	story  []string

	// moves counts the times at which a pod has got or lost the address.
	moves       int
	isProbed    bool
	wasRestored bool
}

// history is what the judge remembers about a pod.
type history struct {
	last          lastTimes
	wasDeselected bool
	// wasMissed is true if a probe could not reach the pod since it took the address.
	wasMissed bool
}

// lastTimes are the last moments at which something was true of a pod.
type lastTimes struct {
	ready, onLAN, offLAN, added, had time.Time
	// unfit means that the pod or its agent could not have refused a request, and away that the agent had no news.
	unfit, away time.Time
}

func (c *cluster) within(length time.Duration, at time.Time) bool { return c.now.Sub(at) <= length }

func (c *cluster) note(format string, args ...any) {
	if c.broken != "" {
		return
	}
	c.story = append(c.story, c.now.UTC().Format("04:05.00 ")+fmt.Sprintf(format, args...))
}

func (c *cluster) expect(holds bool, promise string) {
	if !holds && c.broken == "" {
		c.note("BROKEN: %s", promise)
		c.broken = promise
	}
}

func (c *cluster) tell() string { return strings.Join(c.story[max(0, len(c.story)-60):], "\n") }

func (c *cluster) isReady(p *pod) bool { return c.exists(p) && !p.isDeselected && c.flawOf(p) == "" }

func (c *cluster) holders() []*pod {
	return slices.DeleteFunc(slices.Clone(c.pods), func(p *pod) bool { return !p.has })
}

func (c *cluster) judgeMoment() {
	mark := func(at *time.Time, isNow bool) {
		if isNow {
			*at = c.now
		}
	}
	for _, p := range c.pods {
		isAway := !c.reachesAPI(&p.node.process) || !p.node.diedAt.IsZero()
		isConnected := c.isOnLAN(p) || (c.gateway == "" && c.hasCarrier(p))
		mark(&p.last.ready, c.isReady(p))
		mark(&p.last.had, p.has)
		mark(&p.last.onLAN, c.isOnLAN(p))
		mark(&p.last.offLAN, !c.isOnLAN(p))
		mark(&p.last.away, isAway)
		mark(&p.last.unfit, isAway || p.node.lag > 0 || !p.has || !isConnected)
	}
	for _, winner := range c.pods {
		if winner.has {
			c.judgeWinner(winner)
		}
	}
}

// judgeWinner checks what must follow a takeover.
func (c *cluster) judgeWinner(winner *pod) {
	for _, former := range c.pods {
		if former.has && winner.node.term > former.node.term && c.status().Term >= winner.node.term {
			c.expect(c.within(staleTime, time.UnixMilli(winner.node.term)) || c.within(staleTime, former.last.away), formerYields)
		}
	}
	stale := c.learned
	if stale == nil || stale.has || c.wasRestored || winner.last.offLAN.After(stale.last.had) {
		return
	}
	const bothAgents = 2 * staleTime
	c.expect(c.within(bothAgents, stale.last.had) || c.within(bothAgents, stale.last.away) ||
		c.within(bothAgents, winner.last.away) || c.within(bothAgents, winner.last.added), winnerLearned)
}

func (c *cluster) judgeProbe(from *pod) {
	c.isProbed = c.isProbed || !c.isOnLAN(from) || !c.before(c.strangerLeavesAt)
	for _, other := range c.holders() {
		other.wasMissed = other.wasMissed || !c.isOnLAN(from) || !c.isOnLAN(other)
	}
}

// judgeAdd allows a second pod only after a probe that could not reach the first.
func (c *cluster) judgeAdd(p *pod) {
	if p.has {
		return
	}
	c.judgeMove()
	c.expect(c.isProbed, probedFirst)
	for _, other := range c.holders() {
		c.expect(other.wasMissed, neverTwoPods)
	}
	p.last.added = c.now
	p.wasMissed = false
}

func (c *cluster) judgeRemove(p *pod, seen Status) {
	c.judgeMove()
	isReplaced := !seen.Holder.Is(p.Pod)
	hadSuccessor := slices.ContainsFunc(c.pods, func(other *pod) bool {
		return other != p && (c.isReady(other) || other.last.ready.After(p.last.added.Add(-staleTime)))
	})
	c.expect(isReplaced || hadSuccessor || c.isWithdrawn || p.wasDeselected || c.wasRestored, keptUntilReady)
}

func (c *cluster) judgeMove() {
	c.moves++
	c.expect(!c.before(c.apiBackAt) || c.within(reactionTime, c.apiDownAt), stillInOutage)
}

func (c *cluster) judgeWrite(who string, after Status) {
	before := c.status()
	holder := c.find(before.Holder)
	if who != "operator" && holder != nil && after.Holder.Is(before.Standby) && !c.wasRestored {
		c.expect(c.within(RefusalTime+2*checkTime, holder.last.unfit), fitHolderStays)
	}
	if after.Handshake == v2alpha1.HandshakeRequested && before.Handshake != after.Handshake && c.gateway != "" {
		c.expect(c.within(checkTime, c.find(after.Standby).last.onLAN), cutOffWaits)
	}
}

// judgeCalm is for a cluster whose faults have ended long ago. Its dead nodes stay dead.
func (c *cluster) judgeCalm() {
	holders := c.holders()
	c.expect(len(holders) <= 1, formerYields)
	c.expect(!slices.ContainsFunc(holders, func(p *pod) bool { return p.isDeselected }), leavesSelector)
	if slices.ContainsFunc(c.pods, c.isReady) {
		c.expect(slices.ContainsFunc(holders, c.isReady), onReadyPod)
	}
}
