// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

// This file judges whether all pods of a workload get an address and a device, also during an update.

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// controller is what the input shows about the object that creates a workload's pods.
type controller struct {
	// replicas does not count for a DaemonSet.
	replicas    int
	isDaemonSet bool
	// stallFix is set if an update stops no old pod before a new one is ready. It says how to change that.
	stallFix string
	// isCopy is true if another object, which the input may have too, has created this one.
	isCopy bool
}

const useRecreate = "set strategy: Recreate"

// readController reads a pod, or an object with a pod template.
func readController(object map[string]any) controller {
	c := controller{replicas: copiesIn(textsAt(object, "spec"))}
	switch textsAt(object)["kind"] {
	case "Deployment", "DeploymentConfig":
		strategy := valueAt(object, "spec", "strategy")
		limits := textsAt(strategy, "rollingUpdate")
		maps.Copy(limits, textsAt(strategy, "rollingParams"))
		if textsAt(strategy)["type"] != "Recreate" && scaled(limits["maxUnavailable"], c.replicas, false) == 0 &&
			scaled(limits["maxSurge"], c.replicas, true) > 0 {
			c.stallFix = useRecreate
		}
	case "DaemonSet":
		c.isDaemonSet = true
		strategy := valueAt(object, "spec", "updateStrategy")
		surge := cmp.Or(textsAt(strategy, "rollingUpdate")["maxSurge"], "0")
		if textsAt(strategy)["type"] != "OnDelete" && scaled(surge, 1, true) > 0 {
			c.stallFix = "set maxUnavailable in place of maxSurge"
		}
	}
	for _, item := range listAt(object, "metadata", "ownerReferences") {
		if owner := textsAt(item); owner["controller"] == "true" {
			c.isCopy = true
			c.isDaemonSet = c.isDaemonSet || owner["kind"] == "DaemonSet"
			if owner["kind"] == "ReplicaSet" {
				c.stallFix = "unless its Deployment has it already, " + useRecreate
			}
		}
	}
	return c
}

// copiesIn returns how many copies a mapping asks for of the templates below it.
func copiesIn(texts map[string]string) int {
	return countOr1(cmp.Or(texts["replicas"], texts["parallelism"]))
}

func countOr1(text string) int {
	count, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 1
	}
	return int(count)
}

// podsAt returns the number of pods that the template at the end of the steps makes. Operators nest their counts: a
// JobSet has replicas of Jobs with a parallelism, and a LeaderWorkerSet has replicas of groups with a size.
func podsAt(steps []step) int {
	pods := int64(1)
	for _, s := range steps {
		texts := textsAt(s.from)
		factor := copiesIn(texts)
		switch {
		case s.key == "workerTemplate" && s.from["leaderTemplate"] != nil:
			factor = max(countOr1(texts["size"])-1, 0)
		case s.key == "workerTemplate":
			factor = countOr1(texts["size"])
		}
		pods = min(pods*int64(factor), math.MaxInt32)
		pods = min(pods*int64(countOr1(texts["numOfHosts"])), math.MaxInt32) // A replica of Ray can be several pods.
	}
	return int(pods)
}

// roleAt returns what tells a template from the others of its object, or "".
func roleAt(steps []step) string {
	for i := len(steps) - 1; i > 0; i-- {
		texts := textsAt(steps[i].from)
		name := cmp.Or(texts["name"], texts["groupName"], textsAt(steps[i].from, "metadata")["name"])
		switch key := steps[i].key; {
		case name != "":
			return name
		case key != "spec" && key != "template":
			return key
		}
	}
	return ""
}

// isNested reports whether the steps lead into another object, as in a Template of OpenShift.
func isNested(steps []step) bool {
	return len(steps) > 0 && slices.ContainsFunc(steps[1:], func(s step) bool { return s.from["kind"] != nil })
}

// podsOfJob returns how many pods of a workload and of the other roles of its object need an address of the network.
func (c *converter) podsOfJob(w *workload, a *attachment) int {
	pods, _ := c.podsOf(w)
	for _, other := range w.job {
		if other != w && slices.Contains(other.attachments, a) {
			pods += other.replicas
		}
	}
	return pods
}

// scaled returns a limit of a rolling update as a number of pods. An invalid limit counts as 0.
func scaled(limit string, replicas int, roundUp bool) int {
	count, _ := intstr.GetScaledValueFromIntOrPercent(new(intstr.Parse(cmp.Or(limit, "25%"))), replicas, roundUp)
	return count
}

// nodesFor counts the nodes of the input that the workload's nodeSelector selects.
func (c *converter) nodesFor(w *workload) (count int) {
	selector := labels.SelectorFromSet(w.pod.Spec.NodeSelector)
	for _, node := range c.nodes {
		if selector.Matches(node) {
			count++
		}
	}
	return count
}

// podsOf returns the number of a workload's pods. A DaemonSet's is not known if the input lacks the nodes.
func (c *converter) podsOf(w *workload) (count int, isKnown bool) {
	switch {
	case !w.isDaemonSet:
		return w.replicas, true
	case w.pod.Spec.NodeSelector[corev1.LabelHostname] != "":
		return 1, true
	}
	return c.nodesFor(w), len(c.nodes) > 0
}

// fixedAddresses returns the addresses that all pods of the workload have on the network with that index.
func (w *workload) fixedAddresses(index int) []netip.Addr {
	a := w.attachments[index]
	addresses := parseAddresses(w.selections[index].IPs)
	switch {
	case a.ipam == "" || a.ipam == ipamDHCP:
		return nil
	case len(addresses) > 0 && (a.replacesIPs || len(a.subnets) > 0):
		return addresses
	}
	for _, static := range a.static {
		addresses = append(addresses, static.Addr())
	}
	if a.capacity() != 1 {
		return addresses
	}
	for i := range a.spec.Subnets {
		if all, _ := a.spec.Addresses(i); v2alpha1.CountAddresses(all) == 1 {
			addresses = append(addresses, all.Ranges()[0].From())
		}
	}
	return addresses
}

// capacity returns how many devices can get addresses from the attachment's ranges, or -1 if it is not limited by them.
func (a *attachment) capacity() int64 {
	if len(a.spec.Subnets) == 0 || a.spec.HasPerNodeSubnets() {
		return -1
	}
	const plenty = 1 << 40      // It keeps the sum from overflowing.
	byBitLen := map[int]int64{} // The length of an address stands for its IP family.
	for i := range a.spec.Subnets {
		addresses, _ := a.spec.Addresses(i) // The spec is valid.
		byBitLen[a.spec.Subnets[i].Prefix().Addr().BitLen()] += min(v2alpha1.CountAddresses(addresses), plenty)
	}
	counts := slices.Collect(maps.Values(byBitLen))
	return slices.Min(counts)
}

// probes reports whether a pod with a static address would notice another pod that has it. Under Multus, a bridge could
// serve equal addresses only as a private one, which the probe does not leave either.
func (a *attachment) probes(isOnOtherNodes bool) bool {
	switch {
	case a.resource != nil && a.resource.driver != "", a.plugin == pluginIPoIB, a.plugin == pluginIBSRIOV:
		return false
	case a.plugin == pluginIPvlan:
		return a.isIPvlanL2()
	}
	return a.plugin != pluginBridge || !isOnOtherNodes
}

// countDemand counts the dynamic addresses that the workloads need from each network, by its name.
func (c *converter) countDemand() map[string]int64 {
	demand := map[string]int64{}
	for _, w := range c.workloads {
		pods, _ := c.podsOf(w)
		for i, a := range w.attachments {
			if a != nil && !w.isCopy && len(w.selections[i].IPs) == 0 {
				demand[a.parameters.Network] += int64(pods)
			}
		}
	}
	return demand
}

// judgeReplicas checks the network with that index in the pod's annotation. demand is that of all workloads on it.
func (c *converter) judgeReplicas(w *workload, index int, demand int64) {
	a := w.attachments[index]
	pods, isKnown := c.podsOf(w)
	if isKnown && pods <= 0 {
		return
	}
	prefix := "network " + a.name.Name + ": "
	change := func(format string, args ...any) { w.changes = append(w.changes, prefix+fmt.Sprintf(format, args...)) }
	hasSeveral := pods > 1 || !isKnown
	isAllocated := len(a.subnets) > 0
	const report = "duplicateAddressDetection: Report in the network"
	fixed := w.fixedAddresses(index)
	capacity := a.capacity()
	switch {
	case len(fixed) > 0 && isAllocated && hasSeveral:
		w.failf("%sonly one pod in the cluster gets %s, so all its other pods wait; run one pod, remove the fixed "+
			"address, or use the IPAM type static on a private bridge", prefix, fixed[0])
	case len(fixed) > 0 && isAllocated && w.stallFix != "":
		change("a rolling update never ends, because the old pod keeps %s; %s", fixed[0], w.stallFix)
	case len(fixed) > 0 && hasSeveral && a.probes(w.isDaemonSet):
		change("only one of its pods on an L2 segment starts, because the probes of the others find %s; run one "+
			"pod, or set %s", fixed[0], report)
	case len(fixed) > 0 && w.stallFix != "" && a.probes(false):
		change("a rolling update never ends, because the new pod's probe finds the old pod's address %s; %s, or set %s",
			fixed[0], w.stallFix, report)
	case len(w.selections[index].IPs) > 0, capacity <= 0:
	case int64(c.podsOfJob(w, a)) > capacity:
		w.failf("%sits %d pods share %d addresses in the whole cluster, so some of them wait; enlarge the range",
			prefix, c.podsOfJob(w, a), capacity)
	case demand > capacity:
		change("the workloads need %d addresses and the whole cluster has %d, so some pods wait; enlarge the range",
			demand, capacity)
	case demand == capacity && w.stallFix != "":
		change("a rolling update never ends, because no address is left for a new pod; enlarge the range, or %s",
			w.stallFix)
	case !isKnown && a.ipam == ipamHostLocal && capacity < smallRange:
		w.doubts = append(w.doubts, fmt.Sprintf("%sits pods on all nodes now share %d addresses; to have that checked, "+
			"include the Nodes", prefix, capacity))
	}
	if a.ownPool != nil && a.ownPool.isNamedDevice() {
		if nodes := c.nodesFor(w); nodes > 0 && pods > nodes {
			w.failf("%seach of its %d pods needs the one device of a node, and it has %d nodes; run fewer pods",
				prefix, pods, nodes)
		} else if nodes > 0 && pods == nodes && w.stallFix != "" {
			change("a rolling update never ends, because the old pods keep the device of each node; %s", w.stallFix)
		}
	}
}

// smallRange is the size below which a range of host-local may have been meant for one node.
const smallRange = 128
