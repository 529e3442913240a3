// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package status

import (
	"context"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/configs/managedby"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/ndev/networkreport"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

func (f *problems) addForNode(severity Severity, node string, a advice.Advice) {
	f.add(Problem{Severity: severity, Advice: a, Nodes: []string{node}, Next: "kubectl describe ndnc " + node})
}

// checkClusterConfigs reports those that are not in effect.
func (f *problems) checkClusterConfigs(ctx context.Context, read *reader.Reader) {
	f.addUnread("the ClusterConfigs", read.ClusterConfigs(ctx, func(c *v2alpha1.CiliumNetworkDriverClusterConfig) {
		ready := meta.FindStatusCondition(c.Status.Conditions, v2alpha1.ConditionReady)
		if ready != nil && ready.Status == metav1.ConditionFalse {
			a := supply.NotInEffect(c, ready.Message)
			f.add(Problem{Severity: Error, Advice: a, Next: "kubectl describe ndcc " + c.Name})
		}
	}))
}

// checkNetworks counts a network as ready if pods can start on all of its nodes.
func (f *problems) checkNetworks(overview *networkreport.Overview) *Count {
	count := &Count{}
	for _, d := range overview.Networks {
		n := overview.Objects.Networks[d.Name]
		if n == nil { // The caller may not read it.
			continue
		}
		count.add(d.Trouble.Cause == "" && d.NodeCount != nil && d.NodeCount.Ready == d.NodeCount.All)
		add := func(severity Severity, a advice.Advice, nodes ...string) {
			if severity == Error && managedby.Of(n) == managedby.NAD {
				severity = Mistake // A tenant may have written it, and a fault of a NIC is also a problem of its node.
			}
			if a.Cause != "" {
				f.add(Problem{Severity: severity, Advice: a, Networks: []string{d.Name}, Nodes: nodes,
					Next: "kubectl ndev describe " + d.Name})
			}
		}
		if serving.HasNoNodes(n.Status.Conditions) { // That is normal in a cluster that scales from zero.
			add(Warning, d.Trouble)
		} else {
			add(Error, d.Trouble)
		}
		add(Warning, d.Warning)
		add(Warning, advice.Split(d.SharedVLAN, "give one of the networks another VLAN"+supply.EditNetwork(n)))
		if n.Status.ObservedGeneration != n.Generation {
			add(Pending, advice.Advice{
				Cause: "the operator has not seen the network's present spec",
				Fix:   "if this persists, " + diagnosis.CheckOperator,
			})
		}
		for _, node := range d.Nodes {
			// The agents and an outage have their own problems, which would repeat for each network.
			if agent, _ := supply.AgentTrouble(overview.Objects.Configs[node.Name]); node.Trouble != agent &&
				node.Trouble != overview.Outage {
				add(Error, node.Trouble, node.Name)
			}
			add(Warning, advice.Split(node.Warning, "read the details: kubectl describe ndnc "+node.Name), node.Name)
		}
	}
	return count
}

// checkNodes reports what the agents could not apply, unless an earlier problem names that.
func (f *problems) checkNodes(configs nodeConfigs) {
	named := map[string][]string{}
	for _, p := range f.all {
		for _, node := range p.Nodes {
			if p.Severity == Error {
				named[node] = append(named[node], p.Cause)
			}
		}
	}
	severities := map[v2alpha1.ProblemImpact]Severity{v2alpha1.ImpactDegraded: Error, v2alpha1.ImpactWaiting: Warning}
	for _, node := range slices.Sorted(maps.Keys(configs)) {
		for _, p := range configs[node].Status.Problems {
			a := advice.Split(p.Message, "remove that cause, or correct the config: "+supply.EditConfig(configs[node]))
			isNamed := slices.ContainsFunc(named[node], func(cause string) bool {
				return strings.Contains(cause, a.Cause)
			})
			severity := severities[p.Impact]
			if p.Reason == serving.ReasonOutsideClusterCIDRs { // Unlike other notices, it can cut pods off.
				severity = Warning
			}
			if severity != "" && !isNamed {
				f.addForNode(severity, node, a)
			}
		}
	}
}
