// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"flag"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/test/e2e/promises"
	"github.com/cilium/networkdriver/test/lab"
)

var promisesSeed = flag.Uint64("promises-seed", 0, "The only seed of TestPromises or TestPromisesOnNode")

// TestPromises checks the promises in promises/checks.go with generated networks, under the chart's default values.
// Each seed has a node and a LAN of its own. A seed chooses the networks and the steps, but not their timing.
func TestPromises(t *testing.T) {
	if *promisesSeed != 0 {
		keepPromises(t, *promisesSeed)
		return
	}
	seen := keepPromises(t, promises.FixedSeeds()...)
	for _, known := range promises.KnownFailures() {
		_, wasSeen := seen.Load(known.Description)
		assert.True(t, wasSeen || t.Failed(), "No fixed seed reaches this known failure: %s", known.Description)
	}
}

func TestManyPromises(t *testing.T) {
	t.Parallel()
	const first, clusters, perCluster = 1001, 10, 4
	for i := range uint64(clusters) {
		var seeds []uint64
		for j := range uint64(perCluster) {
			seeds = append(seeds, first+i*perCluster+j)
		}
		t.Run(fmt.Sprint("from-", seeds[0]), func(t *testing.T) { keepPromises(t, seeds...) })
	}
}

// TestPromisesOnNode has ipvlan on one node and VFs on the other, both in a VLAN.
func TestPromisesOnNode(t *testing.T) {
	e := startOnRelease(t, "networkPolicy.enabled=true")
	seed := uint64(promises.EmulatedSeed)
	if *promisesSeed != 0 {
		seed = *promisesSeed
	}
	var plans []namedPlan
	for _, plan := range promises.GenerateEmulated(seed) {
		plans = append(plans, namedPlan{fmt.Sprint(seed, "-", plan.Main[0].Name), plan})
	}
	for _, n := range e.nodes {
		e.onNode(n, "modprobe ifb numifbs=0")
	}
	e.runPlans(plans)
}

type namedPlan struct {
	name string
	promises.Plan
}

// keepPromises runs the seeds on one cluster of namespace nodes, and returns the result of [T.runPlans].
func keepPromises(t *testing.T, seeds ...uint64) *sync.Map {
	var plans []namedPlan
	for _, seed := range seeds {
		plans = append(plans, namedPlan{fmt.Sprint(seed), promises.Generate(seed)})
	}
	e := chartOnNamespaces(t, max(2, len(plans)), "networkPolicy.enabled=true", withoutClusterCIDRs)
	e.mustShell(virtualKubelet + rolledOut)
	return e.runPlans(plans)
}

// virtualKubelet adds a node without a range, whose pod has an address from elsewhere. The operator's restart makes it
// sample the pods again.
const virtualKubelet = `kubectl create -f - <<'END'
{apiVersion: v1, kind: Node, metadata: {name: virtual}, spec: {taints: [{key: virtual, effect: NoSchedule}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: remote, namespace: kube-system}, spec: {nodeName: virtual,
  automountServiceAccountToken: false, tolerations: [{operator: Exists}], containers: [{name: app, image: app}]}}
END
kubectl -n kube-system patch pod remote --subresource=status --type=merge \
  -p '{"status": {"phase": "Running", "podIP": "172.16.0.5", "podIPs": [{"ip": "172.16.0.5"}]}}'
kubectl -n kube-system rollout restart deployment/cilium-network-driver-operator`

// runPlans runs each plan on its own node. They run side by side, because they mostly wait for the agent's scans. The
// keys of the result describe the known failures that have occurred.
func (e *T) runPlans(plans []namedPlan) *sync.Map {
	for _, n := range e.nodes {
		e.createPod(e.podObject(plainPod(n), n.Name()))
	}
	for _, n := range e.nodes {
		e.waitRunning(plainPod(n))
	}
	seen := &sync.Map{}
	var running sync.WaitGroup
	for i, plan := range plans {
		far := (i + 1) % len(e.nodes)
		running.Go(func() {
			e.runSteps([]step{{plan.name, func(e *T) {
				e.node = e.nodes[i]
				s := &promiseSite{T: e, plan: plan.Plan, far: e.nodes[far], seen: seen, Site: promises.Site{
					Number: i + 1, FarNumber: far + 1, Node: e.node.Name(), NIC: lab.Uplink,
				}}
				s.run()
			}}})
		})
	}
	running.Wait()
	return seen
}

// plainPod names the node's pod without a claim.
func plainPod(n *lab.Node) string { return "plain-" + n.Name() }

// promiseSite runs one plan.
type promiseSite struct {
	*T
	promises.Site
	plan promises.Plan
	// far is the node that has [promises.Site.FarNumber].
	far  *lab.Node
	seen *sync.Map
	// host is the network namespace of the LAN's other hosts, and lan has their interfaces.
	host string
	lan  *lab.OwnLAN
	// app runs throughout. members has it, and the other running pods with claims.
	app     *member
	members []*member
	// serviceAddresses are those that app has for its Service.
	serviceAddresses []string
}

// member is a pod of a generated network.
type member struct {
	*corev1.Pod
	network promises.Network
	// address is its IPv4 address in that network, if it has one.
	address string
}

func (s *promiseSite) run() {
	s.Log("\n", s.plan)
	s.buildLAN()
	before := s.nodeState()
	checkConnection := s.watchNodeConnection()

	s.createNetwork("main", s.plan.Main)
	s.app = s.startMember("app", "main", s.plan.Main)
	if s.app == nil {
		s.FailNow()
	}
	s.checkLAN()
	s.createService()
	connection := s.connect("app", s.enter(s.app), s.MainSubnet()+promises.Router)
	s.applyPolicy()
	drops := s.provokeDrops()

	// The next steps fill the time until the agent's scan has found the drops.
	s.checkLiveLimit("3M", "4M")
	s.restoreLimit()
	var leave func()
	s.checkUndisturbed(promises.OtherKeepsTraffic, connection, func() {
		if !s.plan.Main.Has(promises.Tagged) {
			s.checkTwoNetworks()
			s.checkAddressOfHost()
		}
		for i, other := range s.plan.Others {
			leave = s.visit(fmt.Sprint("other", i), other)
			if i < len(s.plan.Others)-1 {
				leave()
			}
		}
	})
	s.checkDrops(drops)
	s.checkUndisturbed(promises.RestartKeepsTraffic, connection, func() { s.checkRestarts(drops) })
	s.checkMembers()
	s.checkUndisturbed(promises.OtherKeepsTraffic, connection, leave)
	s.checkUndisturbed(promises.LostJournalKeepsTraffic, connection, s.loseJournal)
	s.checkMembers()

	// The new agent follows changes to a pod that it has not started.
	s.checkLiveLimit("6M", "")
	s.checkLiveLimit("", "")
	s.removePolicy()

	connection.close()
	s.mustShell("kubectl delete service " + s.app.Name)
	s.stopMember(s.app)
	s.checkRestored(before)
	checkConnection()
	s.deleteNetwork("main")
}

// visit creates another network with a pod, and returns the function that deletes both.
func (s *promiseSite) visit(name string, network promises.Network) (leave func()) {
	s.createNetwork(name, network)
	visitor := s.startMember(name, name, network)
	s.checkMembers()
	return func() {
		if visitor != nil {
			s.stopMember(visitor)
		}
		s.deleteNetwork(name)
		s.checkMembers()
	}
}
