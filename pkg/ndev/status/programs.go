// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package status

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/ndev/agents"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

type nodeConfigs = map[string]*v2alpha1.CiliumNetworkDriverNodeConfig

// Program counts the agents that have a NodeConfig or a pod, or the operator's pods.
type Program struct {
	Count
	// Versions counts the pods by the tag of their image.
	Versions map[string]int `json:"versions,omitempty"`

	// readyOn has the nodes of the agents that count as ready.
	readyOn []string
}

// process is a pod of an agent or of the operator.
type process struct {
	namespace, node, version string
	isReady                  bool
}

// isAgent needs the node's network, because a tenant can give a pod the same labels.
func isAgent(pod *corev1.Pod) bool { return pod.Spec.HostNetwork && runs(pod, "agent") }

func isOperator(pod *corev1.Pod) bool { return runs(pod, "operator") }

// runs reports whether a pod has a component of the driver, alone or inside Cilium.
func runs(pod *corev1.Pod, component string) bool {
	switch name := pod.Labels["app.kubernetes.io/name"]; {
	case pod.DeletionTimestamp != nil, pod.Status.Phase == corev1.PodFailed, pod.Status.Phase == corev1.PodSucceeded:
		return false
	case name == "cilium-network-driver":
		return pod.Labels["app.kubernetes.io/component"] == component
	default:
		return name == "cilium-"+component && pod.Annotations[agents.InsideAnnotation] != ""
	}
}

func processOf(pod *corev1.Pod) process {
	image, _, _ := strings.Cut(pod.Spec.Containers[0].Image, "@")
	_, tag, _ := strings.Cut(path.Base(image), ":")
	return process{
		namespace: pod.Namespace, node: pod.Spec.NodeName, version: advice.Word(cmp.Or(tag, "untagged")),
		isReady: slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
			return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
		}),
	}
}

// isAgentMissing reports whether a node lacks its agent, whatever its NodeConfig says. Only an operator marks the
// config of an agent that is gone. If one runs and no agent has a pod, the agents may be services of their nodes.
func (w *workloads) isAgentMissing(node string) bool {
	if len(w.agentNodes) == 0 {
		return !slices.ContainsFunc(w.operators, func(p process) bool { return p.isReady })
	}
	return !w.agentNodes[node]
}

// discount counts the agents of these nodes as not ready.
func (p *Program) discount(nodes []string) {
	for _, node := range p.readyOn {
		if slices.Contains(nodes, node) {
			p.Ready--
		}
	}
}

// checkAgents also asks the agents' pods, because a NodeConfig keeps the last status of an agent that has crashed.
func (f *problems) checkAgents(configs nodeConfigs, pods []process) *Program {
	p := &Program{Versions: map[string]int{}}
	notReady := advice.Advice{Cause: "the agent's pod is not ready", Fix: supply.CheckAgent}
	hasReadyPod := map[string]bool{}
	for _, pod := range pods {
		p.Versions[pod.version]++
		hasReadyPod[pod.node] = hasReadyPod[pod.node] || pod.isReady
	}
	for _, node := range slices.Sorted(maps.Keys(configs)) {
		trouble, _ := supply.AgentTrouble(configs[node])
		if isReady, hasPod := hasReadyPod[node]; hasPod && !isReady && trouble.IsEmpty() {
			trouble = notReady
		}
		p.add(trouble.Cause == "")
		if trouble.Cause != "" {
			f.addForNode(Error, node, trouble)
		} else {
			p.readyOn = append(p.readyOn, node)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(hasReadyPod)) {
		if configs[node] != nil {
			continue
		}
		p.add(hasReadyPod[node])
		switch {
		case hasReadyPod[node]:
		case node == "":
			f.add(Problem{Severity: Pending, Advice: advice.Advice{
				Cause: "a pod of the agents is not scheduled", Fix: supply.CheckAgent,
			}})
		default:
			f.add(Problem{Severity: Error, Advice: notReady, Nodes: []string{node}})
		}
	}
	if p.All == 0 {
		f.add(Problem{Severity: Pending, Advice: advice.Advice{Cause: "no agent has a pod", Fix: supply.CheckAgent}})
	}
	return p
}

// checkOperator ignores a pod outside the agents' namespace, which may be a tenant's. A cluster that scales from zero
// can have an operator and no agent.
func (f *problems) checkOperator(pods, agents []process, configs nodeConfigs, hasNetworks bool) *Program {
	p := &Program{Versions: map[string]int{}}
	for _, pod := range pods {
		isBeside := func(agent process) bool { return agent.namespace == pod.namespace }
		if len(agents) == 0 || slices.ContainsFunc(agents, isBeside) {
			p.Versions[pod.version]++
			p.add(pod.isReady)
		}
	}
	missing := advice.Advice{Cause: "the operator has no pod beside the agents", Fix: diagnosis.CheckOperator}
	switch {
	case p.All == 0 && hasNetworks:
		f.add(Problem{Severity: Error, Advice: missing})
	case p.All == 0 && hasWrittenConfig(configs):
		f.add(Problem{Severity: Warning, Advice: missing})
	case p.All == 0:
		f.add(Problem{Severity: Pending, Advice: missing})
	case p.Ready == 0:
		f.add(Problem{Severity: Error, Advice: advice.Advice{
			Cause: "no pod of the operator is ready", Fix: diagnosis.CheckOperator,
		}})
	}
	return p
}

// isWritten reports whether someone has written a NodeConfig. It works without the operator, which can be turned off.
func isWritten(config *v2alpha1.CiliumNetworkDriverNodeConfig) bool {
	return config.Labels[v2alpha1.LabelManagedBy] != v2alpha1.ManagedByOperator &&
		config.Annotations[v2alpha1.AnnotationForNetworks] == ""
}

func hasWrittenConfig(configs nodeConfigs) bool {
	for _, config := range configs {
		if isWritten(config) {
			return true
		}
	}
	return false
}
