// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package status says whether all is well with the driver, its networks and their pods. It joins the verdicts of
// package networkreport with the findings of package diagnosis, and only reads from the API server.
package status

import (
	"context"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
	"github.com/cilium/networkdriver/pkg/clusterdevices/holders"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/ndev/networkreport"
)

// Status is the result of "kubectl ndev status".
type Status struct {
	metav1.TypeMeta `json:",inline"`

	// Namespace is set if the status is only about the pods of one namespace. The next four fields are then nil.
	Namespace string   `json:"namespace,omitempty"`
	Agents    *Program `json:"agents,omitempty"`
	Operator  *Program `json:"operator,omitempty"`
	Networks  *Count   `json:"networks,omitempty"`
	Ranges    *Ranges  `json:"ranges,omitempty"`
	// Pods counts those that ask for devices.
	Pods Count `json:"pods"`
	// Services are those that have an address on a network.
	Services []holders.Service `json:"services,omitempty"`
	// Problems has the worst first.
	Problems []*Problem `json:"problems"`
}

// DeepCopyObject implements [runtime.Object]. A shallow copy is enough for printers.
func (s *Status) DeepCopyObject() runtime.Object { return new(*s) }

// Count counts objects, and those of them that work.
type Count struct {
	Ready int `json:"ready"`
	All   int `json:"all"`
}

func (c *Count) add(isReady bool) {
	c.All++
	if isReady {
		c.Ready++
	}
}

// Has reports whether a problem has one of the severities.
func (s *Status) Has(severities ...Severity) bool {
	for _, p := range s.Problems {
		if slices.Contains(severities, p.Severity) {
			return true
		}
	}
	return false
}

// Read returns the status of the cluster, or of one namespace if the scope or the caller's permissions end there.
func Read(ctx context.Context, read *reader.Reader, scope networkreport.Scope, now time.Time) (*Status, error) {
	var w workloads
	var background sync.WaitGroup
	background.Go(func() { w = readWorkloads(ctx, read, scope) })
	overview, err := networkreport.ReadOverview(ctx, read, scope, func(node string) bool {
		background.Wait()
		return scope.AllNamespaces && w.err == nil && w.isAgentMissing(node)
	})
	background.Wait()
	if err != nil {
		return nil, err
	}
	if scope.AllNamespaces && !overview.AllNamespaces {
		scope.AllNamespaces = false
		w = readWorkloads(ctx, read, scope)
	}
	if w.err != nil {
		return nil, w.err
	}
	s := &Status{TypeMeta: metav1.TypeMeta{APIVersion: inventory.APIVersion, Kind: "Status"}}
	found := problems{isClusterWide: scope.AllNamespaces}
	if overview.Outage.Cause != "" {
		found.add(Problem{Severity: Error, Advice: overview.Outage})
	}
	if scope.AllNamespaces {
		s.Agents = found.checkAgents(overview.Objects.Configs, w.agents)
		s.Operator = found.checkOperator(w.operators, w.agents, overview.Objects.Configs,
			len(overview.Objects.Networks) > 0)
		found.checkClusterConfigs(ctx, read)
		s.Networks = found.checkNetworks(overview)
		s.Ranges = rangesIn(overview.Objects.Configs)
		found.checkNodes(overview.Objects.Configs)
	} else {
		s.Namespace = scope.Namespace
	}
	screenings, err := overview.Objects.Screen(ctx, read, w.pods)
	if !apierrors.IsForbidden(err) || scope.AllNamespaces {
		found.addUnread("the published devices", err)
	}
	s.Pods = found.checkPods(screenings, now, func(pod *corev1.Pod) (*diagnosis.Diagnosis, error) {
		return diagnosis.Diagnose(ctx, read, pod.Namespace, pod.Name, scope.Driver)
	})
	if scope.AllNamespaces {
		s.Agents.discount(found.lockedOut)
	}
	s.Services = found.checkServices(ctx, read, scope, now)
	for _, what := range overview.Unread() {
		found.add(unread(what))
	}
	s.Problems = found.sorted()
	return s, ctx.Err()
}

// workloads are the pods that matter.
type workloads struct {
	pods              []*corev1.Pod
	agents, operators []process
	agentNodes        map[string]bool
	err               error
}

// readWorkloads lists all pods, because a pod whose claim or class is missing appears in no object of the driver.
func readWorkloads(ctx context.Context, read *reader.Reader, scope networkreport.Scope) workloads {
	w := workloads{agentNodes: map[string]bool{}}
	namespace := scope.Namespace
	if scope.AllNamespaces {
		namespace = ""
	}
	w.err = read.Pods(ctx, namespace, func(pod *corev1.Pod) {
		switch {
		case isAgent(pod):
			w.agents = append(w.agents, processOf(pod))
			w.agentNodes[pod.Spec.NodeName] = true
		case isOperator(pod):
			w.operators = append(w.operators, processOf(pod))
		case diagnosis.MayAskForDevices(pod):
			kept := *pod // The original would keep its whole page in memory.
			kept.ManagedFields = nil
			w.pods = append(w.pods, &kept)
		}
	})
	return w
}
