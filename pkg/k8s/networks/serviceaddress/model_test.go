// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serviceaddress

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

var seeds = flag.Uint64("seeds", 200, "how many generated lives TestModel runs")

const (
	// maxLag is the longest delay of a watch.
	maxLag = 3 * time.Second
	// maxFault is the longest fault, and calmTime is enough for Kubernetes to notice a dead node afterwards.
	maxFault, calmTime = 20 * time.Second, 80 * time.Second
	// takeoverTime is how soon after a power cut a standby must have the address.
	takeoverTime = 5 * time.Second
)

// live runs one generated life of a Service: faults, a calm, a restore, a power cut, and its deletion.
func live(r rules, seed uint64) *cluster {
	c := newCluster(r, seed)
	if seed%3 != 0 {
		c.gateway = "10.0.0.254"
	}
	if seed%4 == 0 {
		c.strangerLeavesAt = c.now.Add(maxFault)
	}
	for range 2 {
		c.addPod(pick(c, c.nodes))
	}
	for range 30 {
		c.disturb(seed%2 == 0)
		c.run(c.upTo(4 * time.Second))
	}
	c.run(calmTime)
	c.judgeCalm()
	c.staysWithNewPods()
	c.staysInRestore()
	c.movesAtPowerCut()
	c.isWithdrawn = true
	c.run(maxFault)
	c.expect(len(c.holders()) == 0, freedAtEnd)
	return c
}

func pick[T any](c *cluster, all []T) T { return all[c.random.IntN(len(all))] }

func (c *cluster) upTo(limit time.Duration) time.Duration {
	return time.Duration(c.random.Int64N(int64(limit)))
}

// disturb starts one fault or change. Most hit the pods that matter now.
func (c *cluster) disturb(mayRestore bool) {
	p := c.find(pick(c, []Pod{c.status().Holder, c.status().Holder, c.status().Standby, {}}))
	if p == nil {
		p = pick(c, c.pods)
	}
	length := c.upTo(maxFault)
	end := c.now.Add(length)
	process := pick(c, []*process{&p.node.process, &p.node.process, &c.operator})
	who := p.Node
	if process == &c.operator {
		who = "operator"
	}
	switch c.random.IntN(12) {
	case 0:
		p.isUnready = !p.isUnready
		c.note("%s unready: %t", p.Name, p.isUnready)
	case 1:
		p.isDeselected = !p.isDeselected
		p.wasDeselected = true
		c.note("%s deselected: %t", p.Name, p.isDeselected)
	case 2:
		c.replace(p, length)
	case 3:
		c.note("%s loses its carrier for %s", p.Name, length/4)
		p.carrierLostAt = c.now
		p.carrierBackAt = c.now.Add(length / 4)
	case 4:
		c.note("%s is cut off from the LAN for %s", p.Name, length)
		p.isolatedTill = end
	case 5:
		c.note("%s is cut off from the API server for %s, and from the LAN for half of that", p.Node, length)
		p.node.awayUntil = end
		p.isolatedTill = c.now.Add(length / 2)
	case 6:
		c.note("%s crashes for %s", who, length)
		process.downUntil = end
		process.seen = 0
		if process != &c.operator {
			p.node.running = running{}
		}
	case 7:
		c.note("%s is cut off from the API server for %s", who, length)
		process.awayUntil = end
	case 8:
		process.lag = c.upTo(maxLag)
		process.lagsUntil = end
		c.note("%s lags by %s for %s", who, process.lag, length)
	case 9:
		c.stopAPI(length / 2)
	case 10:
		if p.node != c.nodes[0] && p.node != c.nodes[1] && p.node.diedAt.IsZero() {
			c.note("%s loses its power", p.Node)
			p.node.diedAt = c.now
		}
	case 11:
		if mayRestore {
			c.restore(pick(c, c.versions).status)
		}
	}
}

func (c *cluster) replace(p *pod, gracePeriod time.Duration) {
	if !p.isTerminating {
		c.note("%s terminates for %s", p.Name, gracePeriod)
		p.isTerminating = true
		p.goneAt = c.now.Add(gracePeriod)
	}
	if n := pick(c, c.nodes); n.diedAt.IsZero() {
		c.addPod(n)
	}
}

func (c *cluster) stopAPI(length time.Duration) {
	c.note("the API server stops for %s", length)
	if !c.before(c.apiBackAt) {
		c.apiDownAt = c.now
	}
	c.apiBackAt = c.now.Add(length)
}

// restore sets the status back to an earlier version. A restore takes at least ten seconds.
func (c *cluster) restore(s Status) {
	c.stopAPI(10*time.Second + tick)
	c.run(10 * time.Second)
	c.note("etcd is restored to holder=%s standby=%s term=%d leave=%s handshake=%s obstacle=%q former=%v", s.Holder.Name,
		s.Standby.Name, s.Term%1_000_000, s.LeaveReason, s.Handshake, s.Obstacle, s.FormerNodes)
	c.store(s)
	c.wasRestored = true
	c.operator.seen = 0
	for _, n := range c.nodes {
		n.seen = 0
	}
}

// staysWithNewPods leaves a ready holder, and a ready pod on each of two nodes.
func (c *cluster) staysWithNewPods() {
	hasReadyHolder := slices.ContainsFunc(c.holders(), c.isReady)
	moves := c.moves
	c.addPod(c.nodes[0])
	c.addPod(c.nodes[1])
	c.run(maxFault)
	c.judgeCalm()
	c.expect(!hasReadyHolder || c.moves == moves, neverMovesBack)
}

// staysInRestore skips a backup from a future that an earlier restore has undone. It also skips one in which the
// present holder had to leave, because a restore brings that cause back too.
func (c *cluster) staysInRestore() {
	backup := pick(c, c.versions).status
	if backup.Term > c.status().Term || (backup.Holder.Is(c.status().Holder) && backup.LeaveReason != "") {
		return
	}
	moves := c.moves
	c.restore(backup)
	c.run(maxFault)
	c.expect(c.moves == moves, keptInRestore)
	holder := c.find(c.status().Holder)
	c.expect(holder != nil && holder.has, keptInRestore)
}

func (c *cluster) movesAtPowerCut() {
	if c.broken != "" {
		return
	}
	holder := c.holders()[0]
	c.note("%s loses its power, with the operator", holder.Node)
	holder.node.diedAt = c.now
	c.operator.downUntil = c.now.Add(maxFault)
	c.run(takeoverTime)
	c.expect(len(c.holders()) == 1 && c.learned.has, deadReplaced)
	c.run(maxFault)
}

func TestModel(t *testing.T) {
	moves := 0
	for seed := range *seeds {
		c := live(productRules(), seed)
		require.Empty(t, c.broken, "seed %d:\n%s", seed, c.tell())
		moves += c.moves
	}
	require.Greater(t, moves, 4*int(*seeds), "the faults must make the address move")
}

// decideWith returns a mutant whose agents know something else.
func decideWith(change func(*Node)) rules {
	return rules{plan: Plan, decide: func(s Status, n Node) Decision {
		change(&n)
		return Decide(s, n)
	}}
}

// actWith returns a mutant whose agents do something else.
func actWith(change func(Status, Node, *Decision)) rules {
	return rules{plan: Plan, decide: func(s Status, n Node) Decision {
		d := Decide(s, n)
		change(s, n, &d)
		return d
	}}
}

// planWith returns a mutant whose operator sees something else.
func planWith(change func(*Status, *Service)) rules {
	return rules{decide: Decide, plan: func(s Status, service Service) (Status, time.Time) {
		change(&s, &service)
		return Plan(s, service)
	}}
}

func TestModelFindsMutants(t *testing.T) {
	mutants := map[string]struct {
		rules
		breaks string
	}{
		"the holder releases before it removes": {actWith(func(s Status, _ Node, d *Decision) {
			if d.Action == Remove && s.Handshake == v2alpha1.HandshakeAccepted {
				s.Holder = Pod{}
				s.Handshake = v2alpha1.HandshakeReleased
				*d = Decision{Action: Write, Status: s, Memory: d.Memory}
			}
		}), neverTwoPods},
		"the holder never refuses": {actWith(func(s Status, n Node, d *Decision) {
			if d.Status.Handshake == v2alpha1.HandshakeRefused && s.Holder.Node == n.Name {
				d.Action = Wait
			}
		}), fitHolderStays},
		"a former holder never yields": {actWith(func(s Status, n Node, d *Decision) {
			if d.Action == Remove && !s.Holder.Is(n.Holding.Pod) {
				d.Action = Wait
			}
		}), formerYields},
		"the winner announces only once": {actWith(func(_ Status, n Node, d *Decision) {
			if d.Action == Add && n.Holding.Pod.Exists() && n.Holding.Term == d.Memory.announced.term {
				d.Action = Wait
			}
		}), winnerLearned},
		"a holder leaves without a successor": {actWith(func(s Status, n Node, d *Decision) {
			if n.Holding.Pod.Is(s.Holder) && s.LeaveReason != "" {
				*d = Decision{Action: Remove, Pod: s.Holder}
			}
		}), keptUntilReady},
		"nobody probes":        {actWith(func(_ Status, _ Node, d *Decision) { d.Probes = false }), probedFirst},
		"a holder has no term": {decideWith(func(n *Node) { n.Holding.Term = min(n.Holding.Term, 1) }), keptInRestore},
		"nobody is silent":     {decideWith(func(n *Node) { n.IsSilent = false }), deadReplaced},
		"each test passes":     {decideWith(func(n *Node) { n.Tested.Failure = "" }), cutOffWaits},
		"the operator ignores readiness": {planWith(func(s *Status, service *Service) {
			for i := range service.Pods {
				service.Pods[i].Flaw = ""
			}
		}), onReadyPod},
		"the operator ignores the selector": {planWith(func(_ *Status, service *Service) {
			service.IsHolderDeselected = false
		}), leavesSelector},
		"the operator wants the newest pod": {planWith(func(_ *Status, service *Service) {
			for i := 1; i < len(service.Pods) && service.Pods[0].Flaw == ""; i++ {
				service.Pods[i].Flaw = v2alpha1.MovePodUnready
			}
		}), neverMovesBack},
		"the operator ignores the deletion": {planWith(func(_ *Status, service *Service) {
			service.Addresses = []string{"10.0.0.253"}
		}), freedAtEnd},
	}
	for name, mutant := range mutants {
		t.Run(name, func(t *testing.T) {
			found := map[string]int{}
			for seed := uint64(0); seed < 200 && found[mutant.breaks] == 0; seed++ {
				found[live(mutant.rules, seed).broken]++
			}
			require.Contains(t, found, mutant.breaks)
		})
	}
}
