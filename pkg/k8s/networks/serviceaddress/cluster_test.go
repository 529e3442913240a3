// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serviceaddress

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// This file is a cluster on a fake clock: an API server, an operator, agents, pods and their LAN. It runs the product's
// Decide and Plan, and carries out their results. model_test.go disturbs it, and promises_test.go judges it.

const (
	tick = 50 * time.Millisecond
	// linkLostAfter and linkBackAfter are the delays of a claim's condition Healthy.
	linkLostAfter, linkBackAfter = 1500 * time.Millisecond, 10 * time.Second
	// notReadyAfter is when Kubernetes marks the pods of a dead node.
	notReadyAfter = 45 * time.Second
	// checkTime is how long a probe or a test of the gateway takes at most.
	checkTime = 300 * time.Millisecond
)

// rules are the product's functions, or a mutant's.
type rules struct {
	decide func(Status, Node) Decision
	plan   func(Status, Service) (Status, time.Time)
}

func productRules() rules { return rules{Decide, Plan} }

type cluster struct {
	rules
	judge
	random *rand.Rand
	now    time.Time

	// versions are all that the API server has stored. The last is the present one.
	versions []version
	// apiBackAt ends an outage that began at apiDownAt.
	apiDownAt, apiBackAt time.Time
	operator             process
	nodes                []*node
	// pods has the newest last.
	pods []*pod

	gateway string
	// isWithdrawn is true once the Service is deleted.
	isWithdrawn bool
	// strangerLeavesAt is when another host of the LAN stops using the address.
	strangerLeavesAt time.Time
	// learned is the pod to which the clients send.
	learned *pod
}

type version struct {
	status Status
	at     time.Time
}

// process is the operator or an agent. A fault lasts until its time.
type process struct {
	// seen counts the versions that it has heard of. It is 0 after a start.
	seen int
	// lag delays its watch. While it has one, it is also slow, and loses some answers to its writes.
	lag                             time.Duration
	lagsUntil, downUntil, awayUntil time.Time
}

type node struct {
	process
	name string
	// diedAt is zero while the node has power.
	diedAt time.Time
	// record and term are the Holding in the journal.
	record *pod
	term   int64

	running
}

// running is what an agent loses in a restart.
type running struct {
	memory          Memory
	tested, checked Result
	busyUntil       time.Time
	// asked is the subject of the standby's questions, and quiet counts the intervals since the last answer.
	asked        question
	nextQuestion time.Time
	quiet        int
	hears        bool
}

type question struct {
	standby, holder Pod
	term            int64
}

type pod struct {
	Pod
	history
	node                                       *node
	isUnready, isDeselected, isTerminating     bool
	goneAt                                     time.Time
	carrierLostAt, carrierBackAt, isolatedTill time.Time
	// linkFlawUntil is what the pod's claim says about its link, and claimedTerm what it says about the address.
	linkFlawUntil time.Time
	claimedTerm   int64
	// has is true while the kernel has the address.
	has bool
}

func newCluster(r rules, seed uint64) *cluster {
	c := &cluster{rules: r, random: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1_800_000_000, 0)}
	c.versions = []version{{at: c.now}}
	for i := range 3 {
		c.nodes = append(c.nodes, &node{name: fmt.Sprint("node", i)})
	}
	return c
}

func (c *cluster) addPod(n *node) *pod {
	name := fmt.Sprint("pod", len(c.pods))
	p := &pod{node: n, Pod: Pod{
		AddressOwner: v2alpha1.AddressOwner{Name: name, UID: name}, Node: n.name, Address: fmt.Sprint("10.0.0.", len(c.pods)),
	}}
	c.pods = append(c.pods, p)
	c.note("%s starts on %s", name, n.name)
	return p
}

func (c *cluster) status() Status { return c.versions[len(c.versions)-1].status }

func (c *cluster) store(s Status) { c.versions = append(c.versions, version{s, c.now}) }

func (c *cluster) before(end time.Time) bool { return c.now.Before(end) }

func (c *cluster) exists(p *pod) bool { return p.goneAt.IsZero() || c.before(p.goneAt) }

func (c *cluster) runs(p *pod) bool { return c.exists(p) && p.node.diedAt.IsZero() }

func (c *cluster) hasCarrier(p *pod) bool { return !c.before(p.carrierBackAt) }

func (c *cluster) isOnLAN(p *pod) bool {
	return c.runs(p) && c.hasCarrier(p) && !c.before(p.isolatedTill)
}

func (c *cluster) answers(p *pod) bool { return p.has && c.isOnLAN(p) }

func (c *cluster) reachesAPI(p *process) bool {
	return !c.before(c.apiBackAt) && !c.before(p.downUntil) && !c.before(p.awayUntil)
}

func (c *cluster) find(named Pod) *pod {
	for _, p := range c.pods {
		if p.Is(named) {
			return p
		}
	}
	return nil
}

func (c *cluster) run(length time.Duration) {
	for end := c.now.Add(length); c.before(end) && c.broken == ""; c.now = c.now.Add(tick) {
		for _, p := range c.pods {
			c.runPod(p)
		}
		c.runOperator()
		for _, i := range c.random.Perm(len(c.nodes)) {
			c.runAgent(c.nodes[i])
		}
		c.judgeMoment()
	}
}

// runPod does what the kernel does with the address, and what the agent writes into the pod's claim.
func (c *cluster) runPod(p *pod) {
	if !c.runs(p) {
		p.has = false
		if p.node.record == p {
			p.node.record = nil
		}
		return
	}
	if c.answers(p) && c.random.IntN(20) == 0 && c.learned != nil && c.learned.has {
		c.learned = p // Both pods answer a client's question.
	}
	if !c.reachesAPI(&p.node.process) {
		return
	}
	if !c.hasCarrier(p) && c.now.Sub(p.carrierLostAt) >= linkLostAfter {
		p.linkFlawUntil = c.now.Add(linkBackAfter)
	}
	p.claimedTerm = 0
	if p.node.record == p {
		p.claimedTerm = p.node.term
	}
}

// hear delivers the versions that are due. It returns false if the process knows none yet.
func (c *cluster) hear(p *process) (Status, bool) {
	if !c.before(p.lagsUntil) {
		p.lag = 0
	}
	if c.reachesAPI(p) {
		if p.seen == 0 {
			p.seen = len(c.versions)
		}
		for p.seen < len(c.versions) && c.now.Sub(c.versions[p.seen].at) >= p.lag {
			p.seen++
		}
	}
	if p.seen == 0 {
		return Status{}, false
	}
	return c.versions[p.seen-1].status, true
}

// write is conditional on the version that the process has seen. It returns whether the process learns of a success.
func (c *cluster) write(who string, p *process, s Status) bool {
	if !c.reachesAPI(p) {
		return false
	}
	if p.seen != len(c.versions) {
		p.seen = len(c.versions)
		return false
	}
	c.note("%s writes holder=%s standby=%s term=%d leave=%s handshake=%s obstacle=%q former=%v", who, s.Holder.Name,
		s.Standby.Name, s.Term%1_000_000, s.LeaveReason, s.Handshake, s.Obstacle, s.FormerNodes)
	c.judgeWrite(who, s)
	c.store(s)
	if p.lag > 0 && c.random.IntN(3) == 0 {
		return false
	}
	p.seen++
	return true
}

func (c *cluster) flawOf(p *pod) v2alpha1.MoveCause {
	switch {
	case p.isTerminating:
		return v2alpha1.MovePodTerminating
	case c.before(p.linkFlawUntil):
		return v2alpha1.MoveLinkLost
	case p.isUnready || (!p.node.diedAt.IsZero() && c.now.Sub(p.node.diedAt) > notReadyAfter):
		return v2alpha1.MovePodUnready
	}
	return ""
}

// runOperator skips most ticks, so that the agents often act between two of its steps.
func (c *cluster) runOperator() {
	if c.random.IntN(3) > 0 {
		return
	}
	s, isKnown := c.hear(&c.operator)
	if !isKnown || !c.reachesAPI(&c.operator) {
		return
	}
	service := Service{Now: c.now, Addresses: []string{"10.0.0.253"}, Gateway: c.gateway}
	if c.isWithdrawn {
		service.Addresses = nil
	}
	for _, p := range slices.Backward(c.pods) {
		if !c.exists(p) {
			continue
		}
		if p.claimedTerm > service.ClaimantTerm {
			service.Claimant = p.Pod
			service.ClaimantTerm = p.claimedTerm
		}
		if !p.isDeselected {
			service.Pods = append(service.Pods, Candidate{p.Pod, c.flawOf(p)})
		} else if p.Is(s.Holder) {
			service.IsHolderDeselected = true
		}
	}
	if planned, _ := c.plan(s, service); !reflect.DeepEqual(planned, s) {
		c.write("operator", &c.operator, planned)
	}
}

// runAgent takes one step, so a crash can fall between any two.
func (c *cluster) runAgent(n *node) {
	if !n.diedAt.IsZero() || c.before(n.downUntil) {
		return
	}
	s, isKnown := c.hear(&n.process)
	if !isKnown {
		return
	}
	if n.record == nil && !slices.Contains(Nodes(s), n.name) {
		n.running = running{} // The agent stops following.
		return
	}
	c.ask(n, s)
	if c.before(n.busyUntil) {
		return
	}
	known := Node{
		Name: n.name, Now: c.now, HolderLink: c.linkOf(n, s.Holder), StandbyLink: c.linkOf(n, s.Standby),
		Hears: n.hears, IsSilent: n.quiet >= SilentIntervals, Tested: n.tested, Checked: n.checked, Memory: n.memory,
	}
	if n.record != nil {
		known.Holding = Holding{Pod: n.record.Pod, Term: n.term, Link: LinkPresent}
	}
	n.tested = Result{}
	n.checked = Result{}
	if d := c.decide(s, known); c.act(n, s, d) {
		n.memory = d.Memory
	}
	if n.lag > 0 && !c.before(n.busyUntil) {
		n.busyUntil = c.now.Add(c.upTo(checkTime))
	}
}

func (c *cluster) linkOf(n *node, named Pod) Link {
	if p := c.find(named); p != nil && p.node == n && c.exists(p) {
		return LinkPresent
	}
	return LinkAbsent
}

// ask is the standby's listener.
func (c *cluster) ask(n *node, s Status) {
	var subject question
	if Asks(s, n.name) && c.linkOf(n, s.Standby) == LinkPresent {
		subject = question{s.Standby, s.Holder, s.Term}
	}
	if subject != n.asked {
		n.asked = subject
		n.nextQuestion = c.now.Add(AskInterval)
		n.quiet = 0
		n.hears = false
	}
	if subject == (question{}) || c.before(n.nextQuestion) {
		return
	}
	n.nextQuestion = c.now.Add(AskInterval)
	n.hears = c.isOnLAN(c.find(s.Standby)) && c.answers(c.find(s.Holder))
	n.quiet++
	if n.hears {
		n.quiet = 1
	}
}

func (c *cluster) act(n *node, s Status, d Decision) (hasSucceeded bool) {
	p := c.find(d.Pod)
	switch d.Action {
	case Write:
		return c.write(n.name, &n.process, d.Status)
	case Add:
		c.note("%s adds and announces", p.Name)
		c.judgeAdd(p)
		n.record = p
		n.term = s.Term
		p.has = true
		if c.isOnLAN(p) {
			c.learned = p
		}
	case Remove:
		c.note("%s removes", p.Name)
		c.judgeRemove(p, s)
		n.record = nil
		p.has = false
	case Test:
		n.tested = Result{Pod: d.Pod}
		if !c.hasCarrier(p) || (c.gateway != "" && !c.isOnLAN(p)) {
			n.tested.Failure = "not connected"
			n.busyUntil = c.now.Add(checkTime)
		}
	case Check:
		if !c.hasCarrier(p) {
			return false
		}
		n.checked = Result{Pod: d.Pod}
		if d.Probes {
			n.checked.Failure = c.probe(p)
			n.busyUntil = c.now.Add(checkTime)
		}
	}
	return true
}

func (c *cluster) probe(from *pod) (failure string) {
	c.judgeProbe(from)
	isOther := func(p *pod) bool { return p != from && c.answers(p) }
	if c.isOnLAN(from) && (c.before(c.strangerLeavesAt) || slices.ContainsFunc(c.pods, isOther)) {
		return "another host answers"
	}
	return ""
}
