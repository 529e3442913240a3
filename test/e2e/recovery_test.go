// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/test/lab"
)

var recoverySeed = flag.Uint64("recovery-seed", 0, "The only seed of TestRecovery")

// repairTime is how long the records may differ from the nodes while the agents are connected.
const repairTime = 30 * time.Second

// TestRecovery damages the records under running pods, and audits them after each step. A seed chooses the order of the
// steps and their details, but not their timing.
func TestRecovery(t *testing.T) {
	if *recoverySeed != 0 {
		recoverWithSeeds(t, *recoverySeed, *recoverySeed)
	} else {
		recoverWithSeeds(t, 1, 2)
	}
}

func TestManyRecoveries(t *testing.T) { recoverWithSeeds(t, 3, 12) }

// recovery is a cluster with the network data, whose files are in Git.
type recovery struct {
	*T
	*rand.Rand
	// ifName, mtu and reuse are the network's present settings.
	ifName, reuse string
	mtu           int
	pods          int
}

func recoverWithSeeds(t *testing.T, first, last uint64) {
	t.Parallel()
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			e := chartOnNamespaces(t, 2, "networkPolicy.enabled=true")
			e.needsKubernetes("1.36", "has no extended resources for DRA")
			r := &recovery{T: e, Rand: rand.New(rand.NewPCG(seed, 0)), ifName: "data", mtu: 1500,
				reuse: []string{"None", "PodName"}[seed%2]}
			r.applyGit()
			for _, n := range e.nodes {
				r.join(resident(n), n, "")
				r.waitRunning(resident(n))
			}
			r.requireAudit()
			var steps []step
			add := func(name string, run func()) {
				steps = append(steps, step{name, func(e *T) { r.T = e; run() }})
			}
			add("Delete", r.deleteKinds)
			add("Restore", func() { r.restore(false) })
			add("RestoreWithBump", func() { r.restore(true) })
			add("Partition", r.duplicateBehindPartition)
			add("EditAndReboot", r.editAndReboot)
			add("PruneAndReboot", r.pruneAndReboot)
			add("ChangeInPod", r.changeInPod)
			r.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
			e.runSteps(steps)
		})
	}
}

// resident names the pod that runs on the node throughout.
func resident(n *lab.Node) string { return "on-" + n.Name() }

// twoNodes returns both nodes in a random order.
func (r *recovery) twoNodes() (one, other *lab.Node) {
	i := r.IntN(2)
	return r.nodes[i], r.nodes[1-i]
}

// applyGit turns the probes for duplicates off, so that only the records can show one.
func (r *recovery) applyGit() {
	r.mustShell(applying(lanConfig + openNetwork("data", fmt.Sprintf(`deviceClass: {podIfName: %s}, mtu: %d,
  pools: [lan], addressReuse: {mode: %s}, duplicateAddressDetection: "Off", policy: {mode: BestEffort},
  subnets: [{cidr: 10.31.0.0/24, gateway: 10.31.0.1}, {cidr: "fd00:31::/48", perNode: {prefixLength: 64}}],
  routes: [{to: 198.51.100.0/24}]`, r.ifName, r.mtu, r.reuse))))
	r.waitForOutput("kubectl get deviceclass/data."+driverName+" resourceclaimtemplate/data -o yaml",
		"podIfName: "+r.ifName+"\n", "kind: ResourceClaimTemplate")
}

// join creates a pod in one of the two ways. address may be empty.
func (r *recovery) join(name string, n *lab.Node, address string) {
	pod := r.podObject(name, n.Name())
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	if address != "" {
		pod.Annotations = map[string]string{podaddress.AddressKey("data"): address}
	}
	waysToJoin[r.IntN(len(waysToJoin))].join(pod, "data")
	r.createPod(pod)
}

// visit creates a pod with a new name.
func (r *recovery) visit(n *lab.Node, address string) string {
	r.pods++
	name := fmt.Sprint("visitor-", r.pods)
	r.join(name, n, address)
	return name
}

// requireAudit waits until each agent has a connection to the API server, and then for at most repairTime.
func (r *recovery) requireAudit() {
	r.Helper()
	for _, n := range r.nodes {
		r.waitForText(func() string { return r.onNode(n, "ss -Htnp state established dport = :443") }, "cilium-agent")
	}
	connected := time.Now()
	r.eventually("the audit", func() string {
		late := time.Since(connected) > repairTime
		problems := r.audit()
		require.False(r, late && problems != "", "%s after the agents connected:\n%s", repairTime, problems)
		return problems
	})
	r.Logf("The audit holds after %s.", time.Since(connected).Round(time.Second))
}

// partition cuts a node off from the API server.
func (r *recovery) partition(n *lab.Node) (heal func()) {
	const rule = " priority 1 ipproto tcp dport 443 unreachable"
	r.onNode(n, "ip rule add"+rule+" && ss -Kt dport = :443")
	return func() { r.onNode(n, "ip rule delete"+rule) }
}

func (r *recovery) waitResidentsConnected() {
	r.eventually("the addresses of both pods", func() string {
		return problemIf(r.secondAddress(resident(r.nodes[0])) == "" || r.secondAddress(resident(r.nodes[1])) == "", "one has none")
	})
	r.waitReachable(resident(r.nodes[0]), r.secondAddress(resident(r.nodes[1])))
}

// deleteKinds deletes the Addresses and about half of the other kinds. Git brings back only its own objects.
func (r *recovery) deleteKinds() {
	kinds := []string{"ndaddr"}
	for _, kind := range strings.Fields("ndcc ndnc ndnet ndprefix ndpeers ciliumnodes deviceclasses " +
		"resourceclaimtemplates resourceslices") {
		if r.IntN(2) == 0 {
			kinds = append(kinds, kind)
		}
	}
	r.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	r.Log(r.mustShell("kubectl delete --all --ignore-not-found --wait=false " + strings.Join(kinds, ",")))
	r.applyGit()
	r.requireAudit()
	r.requireNewPodStarts()
}

func (r *recovery) requireNewPodStarts() {
	n, other := r.twoNodes()
	pod := r.visit(n, "")
	r.waitRunning(pod)
	r.waitReachable(pod, r.secondAddress(resident(other)))
	r.deletePods(pod)
	r.requireAudit()
}

// restore goes back to a backup in which one pod has yet to get its addresses, and a deleted one still has them. Nothing
// else is wrong on the latter's node, so only the operator can notice.
func (r *recovery) restore(bump bool) {
	n, other := r.twoNodes()
	leaving := r.visit(other, "")
	backup := r.TempDir()
	r.waitRunning(leaving)
	resume, resumeOther := r.pause(n, lab.Kubelet), r.pause(other, lab.Kubelet)
	r.deletePods(leaving)
	starting := r.visit(n, "")
	r.mustShell("kubectl wait --timeout=3m --for=condition=PodScheduled pod/" + starting)
	require.NoError(r, r.BackUpEtcd(r.ctx, backup))
	resume()
	resumeOther()
	r.waitRunning(starting, r.visit(n, ""))
	r.requirePolicyEnforced() // The agents' watches now have a revision that the backup has not reached.
	r.requireAudit()

	require.NoError(r, r.RestoreEtcd(r.ctx, backup, bump))
	r.waitRunning(starting) // Kubelet has reported its container again.
	r.runEach([]step{
		{"Audit", func(e *T) { r.within(e).requireAudit() }},
		{"Policy", func(e *T) { r.within(e).requirePolicyEnforced() }},
	})
	r.deletePods(starting)
	r.edit() // The operator has to notice this.
	r.requireNewPodStarts()
}

func (r recovery) within(e *T) *recovery {
	r.T = e
	return &r
}

// requirePolicyEnforced checks on each node that a new policy stops traffic, and that its deletion lets it pass again.
func (r *recovery) requirePolicyEnforced() {
	r.waitResidentsConnected()
	r.mustShell(applying(denyEgress("data")))
	created := time.Now()
	for i, n := range r.nodes {
		r.eventually("the policy on "+n.Name(), func() string {
			late := time.Since(created) > repairTime
			out, _ := r.inPod(resident(n), "ping -c 1 -W 1 "+r.secondAddress(resident(r.nodes[1-i])))
			passes := !strings.Contains(out, "not permitted")
			require.False(r, late && passes, "%s does not enforce the new policy: %s", n.Name(), out)
			return problemIf(passes, out)
		})
	}
	r.mustShell("kubectl delete multi-policy data")
	r.waitResidentsConnected()
}

// duplicateBehindPartition gives a pod's address to another pod, while the first one's agent cannot defend it.
func (r *recovery) duplicateBehindPartition() {
	n, other := r.twoNodes()
	heal := r.partition(n)
	r.mustShell("kubectl delete ndaddr --field-selector spec.node=" + n.Name())
	second := r.visit(other, r.secondAddress(resident(n)))
	r.waitRunning(second)
	heal()
	r.requireAudit()
	r.deletePods(second) // Both claims give this advice.
	r.requireAudit()
}

func (r *recovery) edit() {
	r.ifName = fmt.Sprint("data", r.IntN(1e6))
	r.mtu = 1400 + r.IntN(100)
	r.applyGit()
}

func (r *recovery) editAndReboot() {
	n, _ := r.twoNodes()
	r.edit()
	require.NotContains(r, r.diagnosisOf(resident(n)), "survive")
	require.NoError(r, n.Reboot(r.ctx))
	r.requireAudit()
	r.waitResidentsConnected()
	r.requireAudit()
}

func (r *recovery) diagnosisOf(pod string) string {
	return strings.Join(strings.Fields(r.mustShell("kubectl ndev pod "+pod)), " ")
}

// pruneAndReboot strands a pod until its network is back.
func (r *recovery) pruneAndReboot() {
	n, _ := r.twoNodes()
	r.mustShell("kubectl delete ndnet data")
	warning := r.diagnosisOf(resident(n))
	require.NoError(r, n.Reboot(r.ctx))
	r.requireAudit()
	require.Contains(r, warning, "will not survive a reboot")
	r.waitForOutput("kubectl get resourceclaims -o jsonpath='{..conditions}'", "NotPrepared", "network data: there is no")
	r.applyGit()
	r.waitResidentsConnected()
	r.requireAudit()
}

func (r *recovery) changeInPod() {
	n, _ := r.twoNodes()
	pod := r.visit(n, "")
	r.waitRunning(pod)
	r.mustInPod(pod, fmt.Sprintf("ip link set %s down && ip link set %[1]s up", r.ifName))
	r.requireAudit()
	r.mustInPod(pod, "ip route | grep 198.51.100.0/24 && ip address | grep fd00:31:")

	removal := []string{"ip route del 198.51.100.0/24", "ip -6 address flush scope global dev " + r.ifName}[r.IntN(2)]
	r.mustInPod(pod, removal)
	r.requireAudit()
	require.Contains(r, r.diagnosisOf(pod), "has lost its")
	r.deletePods(pod)
}
