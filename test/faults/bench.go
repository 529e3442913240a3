// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
	"github.com/cilium/networkdriver/test/nodestate"
)

const (
	driverName = v2alpha1.DefaultDriverName
	// waitTimeout limits every wait for recovery. Kubelet can take 90 seconds to retry.
	waitTimeout       = 3 * time.Minute
	poll, longestPoll = 400 * time.Millisecond, 2 * time.Second
	// vfCount is the number of VFs on the PF, and dummyCount the number of dummy devices.
	vfCount, dummyCount = 7, 4
	// journalDir holds the agent's journal. claimMarkerSuffix is the suffix of the files that [isClaimMarker] matches.
	journalDir, claimMarkerSuffix = "/run/cilium/networkdriver", ".claim"
)

var nodeConfigs = schema.GroupVersionResource{Group: v2alpha1.GroupName, Version: "v2alpha1",
	Resource: v2alpha1.NodeConfigResource}

// bench is a node on which faults are injected. Witness pods run on it throughout, and no fault may change their
// devices.
type bench struct {
	*deploy.Cluster
	node *lab.Node
	ns   string
	out  string
	rand *rand.Rand
	// agentInPod is set if the agent runs as a pod.
	agentInPod bool
	reader     *nodestate.Reader
	// kinds is set if the node also publishes a physical NIC and macvlan and ipvlan parents. onNICs holds their
	// original addresses and routes.
	kinds  bool
	onNICs string
	// peer is the bench of a second node, for jobs that need two. It is nil in a single-node cluster.
	peer *bench
	// idle is the node's state without pods. before is the state that every round must restore, and witnesses describes
	// the devices of the witness pods.
	idle, before nodestate.Snapshot
	witnesses    string
	pods         int // number of pods created, used for unique names

	// faultAt is when the fault was injected, and took is the time to recovery. If took is zero, recovery lasts until
	// the end of the round.
	faultAt time.Time
	took    time.Duration
	notes   []string
	seen    containers
	mark    int64 // size of the agent's log before the round
}

func newBench(c *deploy.Cluster, n *lab.Node, o options) *bench {
	b := &bench{Cluster: c, node: n, ns: "faults-" + n.Name(), out: o.out,
		rand: rand.New(rand.NewPCG(uint64(o.seed), uint64(len(n.Name()))))}
	b.reader = &nodestate.Reader{Client: c.Client, Node: n, Driver: driverName, Socket: b.socket}
	return b
}

// objects holds the NodeConfig, the DeviceClasses and the claim templates.
const objects = `
apiVersion: v1
kind: Namespace
metadata: {name: NAMESPACE}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNodeConfig
metadata: {name: NODE}
spec:
  deviceManagerConfigs:
    sriov: {enabled: true, ifaces: [{ifName: PF, vfCount: VFS}]}
    dummy: {enabled: true, count: DUMMIES}
  pools:
  - {name: sriov-pool, filter: {deviceManagers: [sr-iov], pfNames: [PF]}}
  - {name: fast-net, filter: {deviceManagers: [dummy]}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: vf}
spec: {selectors: [{cel: {expression: 'device.driver == "DRIVER" && device.attributes["DRIVER"].pool == "sriov-pool"'}}]}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: dummy}
spec: {selectors: [{cel: {expression: 'device.driver == "DRIVER" && device.attributes["DRIVER"].pool == "fast-net"'}}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: dummy, namespace: NAMESPACE}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: dummy}}],
  config: [{opaque: {driver: DRIVER, parameters: {podIfName: net0}}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: unnamed, namespace: NAMESPACE}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: dummy}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: vfio, namespace: NAMESPACE}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: vf}}],
  config: [{opaque: {driver: DRIVER, parameters: {driver: vfio-pci, vlan: 1001}}}]}}}
`

// networkObjects holds the networks that all benches share, and the claim templates that join them.
const networkObjects = `
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: NET_VF}
spec:
  namespaceSelector: {}
  pools: [sriov-pool]
  vlan: NET_VLAN
  subnets:
  - {cidr: 198.51.100.0/24, ranges: [{from: 198.51.100.10, to: 198.51.100.33}]}
  - {cidr: "2001:db8:51::/64", ranges: [{from: "2001:db8:51::10", to: "2001:db8:51::27"}]}
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: NET_DUMMY}
spec:
  namespaceSelector: {}
  pools: [fast-net]
  subnets:
  - {cidr: 203.0.113.0/24, ranges: [{from: 203.0.113.10, to: 203.0.113.21}]}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: NET_VF, namespace: NAMESPACE}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: vf}}],
  config: [{opaque: {driver: DRIVER, parameters: {podIfName: net0, network: NET_VF}}}]}}}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: NET_DUMMY, namespace: NAMESPACE}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: dummy}}],
  config: [{opaque: {driver: DRIVER, parameters: {podIfName: net0, network: NET_DUMMY}}}]}}}
`

const vfTemplate = `
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: vf-VLAN, namespace: NAMESPACE}
spec: {spec: {devices: {requests: [{name: net, exactly: {deviceClassName: vf}}],
  config: [{opaque: {driver: DRIVER, parameters: {podIfName: net0, vlan: VLAN}}}]}}}
`

// prepare configures the node for fault injection, using the agent that is already installed.
func (b *bench) prepare(ctx context.Context) error {
	b.agentInPod = b.agentIsPod(ctx)
	fill := strings.NewReplacer("allowSamePF", "allowSamePF", // no placeholder
		"NAMESPACE", b.ns, "NODE", b.node.Name(), "PF", lab.Uplink, "VFS", fmt.Sprint(vfCount),
		"DUMMIES", fmt.Sprint(dummyCount), "DRIVER", driverName, "NET_VF", netVF, "NET_DUMMY", netDummy, "NET_VLAN", fmt.Sprint(netVLAN))
	manifest := objects + networkObjects
	for _, vlan := range vlans {
		manifest += strings.ReplaceAll(vfTemplate, "VLAN", fmt.Sprint(vlan))
	}
	if b.kinds {
		manifest = withKinds(manifest)
	}
	if err := b.booted(ctx); err != nil {
		return err
	}
	if err := b.Apply(ctx, []byte(fill.Replace(manifest))); err != nil {
		return err
	}
	if !b.agentInPod {
		if err := b.startAgent(ctx); err != nil {
			return err
		}
	}
	if _, err := b.node.Run(ctx, "rm -f "+seenDir+"/* "+crashDir+"/*"); err != nil {
		return err
	}
	if err := b.eventually(ctx, "node config", b.configured); err != nil {
		return err
	}
	if err := b.delete(ctx, 0, b.podNames(ctx)...); err != nil {
		return err
	}
	err := b.eventually(ctx, "node without pods", func(ctx context.Context) string {
		var unstable string
		b.idle, unstable = b.stableSnapshot(ctx)
		if unstable == "" && len(b.idle.Rows)+len(b.idle.Journal)+len(b.idle.Prepared) > 0 {
			return fmt.Sprintf("leftover prepared devices %+v, journal entries %+v and kubelet claims %v", b.idle.Rows,
				b.idle.Journal, b.idle.Prepared)
		}
		return unstable
	})
	if err != nil {
		return err
	}
	b.onNICs, err = b.nics(ctx)
	if err != nil {
		return err
	}
	return b.begin(ctx)
}

// stableSnapshot takes two snapshots two seconds apart, because the agent publishes some attributes, such as the MTU,
// with a delay. The string is empty if the node is stable, and otherwise explains why it is not.
func (b *bench) stableSnapshot(ctx context.Context) (nodestate.Snapshot, string) {
	first, err := b.reader.Read(ctx)
	if err != nil {
		return first, err.Error()
	}
	time.Sleep(2 * time.Second)
	second, err := b.reader.Read(ctx)
	if err != nil {
		return second, err.Error()
	}
	if n := len(second.Slices[b.node.Name()+"/sriov-pool"]); n != vfCount {
		return second, fmt.Sprintf("%d VFs are published", n)
	}
	// A baseline that counts no containers would hide every leaked one.
	if second.Namespaces > 0 && second.Containers == 0 {
		return second, "the node has pod network namespaces, but no container was found in /sys/fs/cgroup/kubepods"
	}
	if i := slices.IndexFunc(second.Files, isClaimMarker); i >= 0 {
		return second, "the marker of an unprepared claim still exists: " + second.Files[i]
	}
	return second, nodestate.Difference(first, second)
}

// isClaimMarker reports whether a file in a snapshot is the journal's marker for a claim that may need to be prepared
// again. The marker remains for a while after kubelet has unprepared the claim.
func isClaimMarker(file string) bool { return strings.HasSuffix(file, claimMarkerSuffix) }

// begin starts the witness pods and records the baseline that every round must restore.
func (b *bench) begin(ctx context.Context) error {
	for _, k := range b.witnessKinds() {
		if err := b.create(ctx, "stays-"+k.template, k); err != nil {
			return err
		}
	}
	if err := b.running(ctx, b.witnessNames()...); err != nil {
		return err
	}
	return b.eventually(ctx, "node", func(ctx context.Context) string {
		var unstable string
		var err error
		b.before, unstable = b.stableSnapshot(ctx)
		if unstable != "" {
			return unstable
		}
		b.witnesses, err = b.describeWitnesses(ctx)
		if err != nil {
			return err.Error()
		}
		return ""
	})
}

// leave deletes the pods and the NodeConfig that prepare created.
func (b *bench) leave(ctx context.Context) error {
	if err := b.delete(ctx, 0, b.podNames(ctx)...); err != nil {
		return err
	}
	if err := b.eventually(ctx, "prepared devices", func(ctx context.Context) string {
		rows, err := b.reader.Table(ctx, "networkdriver-dra-allocations")
		if err != nil {
			return err.Error()
		}
		if len(rows) > 0 {
			return fmt.Sprintf("%+v are left", rows)
		}
		return ""
	}); err != nil {
		return err
	}
	return b.Dynamic.Resource(nodeConfigs).Delete(ctx, b.node.Name(), metav1.DeleteOptions{})
}

// configured returns an empty string if the NodeConfig is Ready and the namespace accepts pods, and otherwise the
// reason.
func (b *bench) configured(ctx context.Context) string {
	object, err := b.Dynamic.Resource(nodeConfigs).Get(ctx, b.node.Name(), metav1.GetOptions{})
	if err != nil {
		return err.Error()
	}
	// The API server refuses pods until their namespace has its default ServiceAccount.
	if _, err := b.Client.CoreV1().ServiceAccounts(b.ns).Get(ctx, "default", metav1.GetOptions{}); err != nil {
		return err.Error()
	}
	var config v2alpha1.CiliumNetworkDriverNodeConfig
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &config); err != nil {
		return err.Error()
	}
	if !meta.IsStatusConditionTrue(config.Status.Conditions, v2alpha1.ConditionReady) {
		return fmt.Sprintf("%+v", config.Status.Conditions)
	}
	return ""
}

// eventually polls check until it returns an empty string. On timeout, the error includes check's last result.
func (b *bench) eventually(ctx context.Context, what string, check func(context.Context) string) error {
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	missing := "no answer"
	for {
		asked := time.Now()
		if now := check(ctx); now == "" {
			return nil
		} else if ctx.Err() == nil {
			missing = now
		}
		// Slow checks run less often, because they take CPU time from the work that they wait for.
		if !concurrency.Sleep(ctx, min(max(poll, 2*time.Since(asked)), longestPoll)) {
			return fmt.Errorf("%s, after %v: %s", what, time.Since(start).Round(time.Second), missing)
		}
	}
}

// try runs one round of a job. A failed round is reported in the result. An error means that the bench is unusable.
func (b *bench) try(ctx context.Context, j job, number int) (round, error) {
	start := time.Now()
	capture, err := b.CaptureUplinks()
	if err != nil {
		return round{}, err
	}
	b.faultAt = start
	b.took = 0
	b.notes = nil
	b.seen = containers{}
	benches := []*bench{b}
	if j.needsTwoNodes {
		benches = append(benches, b.peer)
	}
	for _, bench := range benches {
		bench.mark = bench.logSize()
	}
	err = j.run(ctx, b, number)
	for _, bench := range benches {
		if err == nil {
			err = bench.restored(ctx)
		}
	}
	if b.took == 0 {
		b.took = time.Since(b.faultAt)
	}
	done := round{Seconds: b.took.Seconds()}
	capture.Close()
	for _, bench := range benches {
		err = errors.Join(err, strayFrames(capture.Frames(), bench.node.Name(), bench.unusedVFs()),
			b.readSeen(ctx, bench.node))
	}
	done.Notes = b.notes
	done.Containers = b.seen
	if ctx.Err() != nil {
		return done, ctx.Err()
	}
	if err == nil {
		return done, nil
	}
	done.Failure = err.Error()
	fmt.Printf("%s %s failed; repairing %s\n", time.Now().Format(time.TimeOnly), j.name(), b.node.Name())
	for _, bench := range benches {
		bench.keepLogs(ctx, j, number, done.Failure)
		if err := bench.repair(ctx); err != nil {
			return done, fmt.Errorf("repair the node after a failed round: %w; the round failed with: %s", err,
				done.Failure)
		}
	}
	return done, nil
}

// restored waits until the node matches the baseline.
func (b *bench) restored(ctx context.Context) error {
	start := time.Now()
	return b.eventually(ctx, "node", func(ctx context.Context) string {
		// After half of the timeout, take snapshots anyway, so that a failure comes with a full diff.
		if waits := b.claimMarkers(ctx); waits != "" && time.Since(start) < waitTimeout/2 {
			time.Sleep(time.Second) // markers last ten seconds, and each check starts a process on the node
			return waits
		}
		now, err := b.reader.Read(ctx)
		if err != nil {
			return err.Error()
		}
		if diff := nodestate.Difference(b.before, now); diff != "" {
			return diff
		}
		onNICs, err := b.nics(ctx)
		if err != nil {
			return err.Error()
		}
		if onNICs != b.onNICs {
			return fmt.Sprintf("the NICs' addresses and routes changed to\n%s\nfrom\n%s", onNICs, b.onNICs)
		}
		looked, err := b.describeWitnesses(ctx)
		if err != nil {
			return err.Error()
		}
		if looked != b.witnesses {
			return fmt.Sprintf("the witness pods changed to %q from %q", looked, b.witnesses)
		}
		addresses, err := b.addresses(ctx)
		if err != nil {
			return err.Error()
		}
		if len(addresses) > 0 {
			return fmt.Sprintf("addresses are not released: %v", addresses)
		}
		return ""
	})
}

// claimMarkers lists the claim markers in the journal. They are the last state to disappear, and listing them takes one
// process on the node, whereas a snapshot takes thirty.
func (b *bench) claimMarkers(ctx context.Context) string {
	out, err := b.node.Run(ctx, `for f in `+journalDir+`/*`+claimMarkerSuffix+`; do [ ! -e $f ] || echo "claim marker still exists: $f"; done`)
	if err != nil {
		return err.Error()
	}
	return out
}

// repair cleans up the node after a failed round, so that the next round can run.
func (b *bench) repair(ctx context.Context) error {
	names := b.podNames(ctx)
	stay := !slices.ContainsFunc(b.witnessNames(), func(name string) bool { return !slices.Contains(names, name) })
	names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(b.witnessNames(), name) })
	err := b.disarm(ctx)
	if err == nil {
		err = b.delete(ctx, 0, names...)
	}
	if err == nil && !b.agentInPod {
		err = b.startAgent(ctx)
	}
	if err == nil && stay {
		err = b.restored(ctx)
	}
	if err == nil && stay || b.agentInPod {
		return err
	}
	return b.resetNode(ctx, err)
}

// resetNode reboots the node and prepares it again.
func (b *bench) resetNode(ctx context.Context, cause error) error {
	first, _, _ := strings.Cut(fmt.Sprint(cause), "\n")
	fmt.Printf("resetting %s: %s\n", b.node.Name(), first)
	if err := b.delete(ctx, 0, b.podNames(ctx)...); err != nil {
		return err
	}
	if err := b.node.Reset(ctx); err != nil {
		return err
	}
	if err := b.eventually(ctx, "node after its boot", func(ctx context.Context) string {
		n, err := b.Client.CoreV1().Nodes().Get(ctx, b.node.Name(), metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		for _, c := range n.Status.Conditions {
			if c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue &&
				time.Since(c.LastHeartbeatTime.Time) < time.Minute {
				return ""
			}
		}
		return "is not ready"
	}); err != nil {
		return err
	}
	return b.prepare(ctx)
}

// logSize returns the current size of the agent's log.
func (b *bench) logSize() int64 {
	info, err := os.Stat(b.node.Log(deploy.Agent))
	if err != nil {
		return 0
	}
	return info.Size()
}

// keepLogs saves the logs and events of a failed round.
func (b *bench) keepLogs(ctx context.Context, j job, number int, failure string) {
	dir := filepath.Join(b.out, "failed")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return
	}
	data, _ := os.ReadFile(b.node.Log(deploy.Agent))
	kubelet, _ := os.ReadFile(b.node.Log(lab.Kubelet))
	containerd, _ := os.ReadFile(b.node.Log(lab.Containerd))
	events := ""
	if list, err := b.Client.CoreV1().Events(b.ns).List(ctx, metav1.ListOptions{}); err == nil {
		for _, e := range list.Items {
			if e.LastTimestamp.After(b.faultAt.Add(-time.Minute)) {
				events += fmt.Sprintf("%s %s %s: %s\n", e.LastTimestamp.Format(time.TimeOnly), e.InvolvedObject.Name,
					e.Reason, e.Message)
			}
		}
	}
	text := fmt.Sprintf("%s round %d\n%s\n\n--- agent\n%s\n--- events\n%s\n--- kubelet\n%s\n--- containerd\n%s\n",
		j.name(), number, failure,
		data[min(b.mark, int64(len(data))):], events, lastLines(kubelet, 150), lastLines(containerd, 80))
	name := strings.NewReplacer(" ", "-", "/", "-", ":", "").Replace(j.name())
	_ = os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d-%s.log", name, number, b.node.Name())), []byte(text), 0o644)
}

func lastLines(data []byte, n int) string {
	lines := strings.Split(strings.TrimSpace(string(data)), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
