// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package serving judges from a NodeConfig whether its node can serve a pool, a network or its config. The operator
// writes the result into the status of networks and ClusterConfigs, and the kubectl plugin shows it for each node.
//
// A full node serves, so a pod's start changes no verdict.
package serving

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/problem"
)

type (
	nodeConfig = v2alpha1.CiliumNetworkDriverNodeConfig
	poolConfig = v2alpha1.CiliumNetworkDriverDevicePoolConfig
)

// State is how far a node is from serving.
type State int

// The states, the most promising first.
const (
	// Serves means that pods can start, or could if the node were not full.
	Serves State = iota
	// Waiting means that the agent has not reported yet, or has not finished a change.
	Waiting
	// Failed means that the node does not serve until something is changed.
	Failed
	// Gone means that the node has no agent.
	Gone
)

// Cause is the kind of thing that keeps a node from serving. It tells the plugin which fix to propose.
type Cause int

const (
	// Unreported means that the status is missing, or older than the spec.
	Unreported Cause = iota + 1
	// NotReady means that the agent is not ready.
	NotReady
	// Unmet means that the agent reports on a setting, such as a PF or a parent.
	Unmet
	// Empty means that a pool has no devices, although no setting has failed.
	Empty
	// Unhealthy means that a pool has devices, but no healthy one.
	Unhealthy
	// NoRail means that the node has only some of a network's rails.
	NoRail
	// Skipped means that the agent has skipped the network's wish.
	Skipped
	// VLANBlocked means that the network's VLAN cannot work beside the node's Cilium.
	VLANBlocked
	// Misfit means that the node has devices, but none suits the network.
	Misfit
)

// Verdict is the judgment of one node. The zero value means that it serves.
type Verdict struct {
	State State
	Cause Cause
	// Reason is that of the agent's condition Ready, if the cause is NotReady.
	Reason string
	// Field is the setting of a parent that has failed.
	Field string
	// Subject says what is wrong, such as "pool a is empty". Detail is the agent's message. Either may be empty.
	Subject, Detail string
	// Warning is what may go wrong on a node that serves.
	Warning string
}

// String returns the subject with the detail.
func (v Verdict) String() string {
	if v.Subject == "" || v.Detail == "" {
		return v.Subject + v.Detail
	}
	return v.Subject + ": " + v.Detail
}

// Agent judges a node's agent.
func Agent(config *nodeConfig) Verdict {
	ready := meta.FindStatusCondition(config.Status.Conditions, v2alpha1.ConditionReady)
	if ready == nil {
		return Verdict{State: Waiting, Cause: Unreported, Subject: "no agent has reported a status"}
	}
	v := Verdict{State: Failed, Cause: NotReady, Reason: ready.Reason,
		Subject: fmt.Sprintf("the agent is not ready (%s)", ready.Reason), Detail: ready.Message}
	switch {
	case ready.Status == metav1.ConditionTrue:
		return Verdict{}
	case ready.Status == metav1.ConditionUnknown, ready.Reason == problem.ReasonAgentFailed:
		v.State = Gone
	case isStale(config), slices.Contains([]string{
		problem.ReasonStarting, problem.ReasonRestoring, problem.ReasonDiscovering, problem.ReasonRegistering,
		problem.ReasonAgentStopped,
	}, ready.Reason):
		v.State = Waiting
	}
	return v
}

func isStale(config *nodeConfig) bool { return config.Status.ObservedGeneration != config.Generation }

// Applied waits for an agent that has not applied the present spec.
func Applied(config *nodeConfig) Verdict {
	if isStale(config) || slices.ContainsFunc(config.Status.Problems, func(p v2alpha1.Problem) bool {
		return p.Reason == problem.ReasonInProgress && p.Interface == ""
	}) {
		return Verdict{State: Waiting, Cause: Unreported, Subject: "the agent has not applied the config yet"}
	}
	return Verdict{}
}

// Pool judges one of a node's pools. An agent keeps serving its devices while it applies or refuses a new spec.
func Pool(config *nodeConfig, pool poolConfig) Verdict {
	agent := Agent(config)
	devices := Devices(config, pool)
	if devices.State == Serves && agent.Reason == problem.ReasonInvalidConfig && agent.State != Gone {
		return Verdict{}
	}
	if agent.State != Serves {
		return agent
	}
	return devices
}

// Devices is [Pool] for a node whose agent is ready.
func Devices(config *nodeConfig, pool poolConfig) Verdict {
	status := PoolStatus(config, pool.PoolName)
	if status.Devices > 0 {
		for _, p := range config.Status.Problems {
			if p.Reason == problem.ReasonPoolUnhealthy && slices.Contains(p.Pools, pool.PoolName) {
				if applied := Applied(config); applied.State != Serves {
					return applied
				}
				return Verdict{State: Failed, Cause: Unhealthy,
					Subject: "pool " + pool.PoolName + " has no healthy device", Detail: p.Message}
			}
		}
		return Verdict{}
	}
	if status.Name == "" {
		return Verdict{State: Waiting, Cause: Unreported, Subject: "the agent has not applied the pool " + pool.PoolName}
	}
	if applied := Applied(config); applied.State != Serves {
		return applied
	}
	v := NICs(config, Draws(pool))
	if v.State == Serves {
		v = Managed(config, pool.PoolName)
	}
	if v.State == Serves {
		v = Verdict{State: Failed, Cause: Empty, Detail: cmp.Or(status.Message, "the agent publishes none of its devices")}
		// A filter can select the new VFs of any PF by other means than its name.
		if mayHaveVFs(pool) && slices.ContainsFunc(config.Status.PFs, isUnfinished) {
			v.State = Waiting
		}
	}
	v.Subject = "pool " + pool.PoolName + " is empty"
	return v
}

func isChanging(pf v2alpha1.PFStatus) bool { return pf.State == v2alpha1.PFChanging }

func isUnfinished(pf v2alpha1.PFStatus) bool { return isChanging(pf) || pf.State == v2alpha1.PFWaiting }

// PoolStatus returns the zero value if the agent does not report the pool.
func PoolStatus(config *nodeConfig, name string) v2alpha1.DevicePoolStatus {
	for _, pool := range config.Status.Pools {
		if pool.Name == name {
			return pool
		}
	}
	return v2alpha1.DevicePoolStatus{}
}

// NICs returns what the agent reports against the PFs and parents that matter. A change that is under way comes first.
func NICs(config *nodeConfig, matters func(poolfilter.Port) bool) (v Verdict) {
	for _, pf := range config.Status.PFs {
		switch {
		case pf.State == v2alpha1.PFConfigured || !matters(poolfilter.Port{Manager: devicekind.SRIOV, NIC: pf.Name}):
		case isUnfinished(pf):
			return Verdict{State: Waiting, Cause: Unmet, Detail: pf.Message}
		case v.State == Serves: // The first failure counts, unless a later PF is still changing.
			v = Verdict{State: Failed, Cause: Unmet, Detail: failureOf(config, pf)}
		}
	}
	if v.State != Serves {
		return v
	}
	for _, p := range config.Status.Problems {
		if p.Reason == problem.ReasonConfigNotMet && p.Interface != "" &&
			matters(poolfilter.Port{Manager: p.Manager, NIC: p.Interface}) {
			return Verdict{State: Failed, Cause: Unmet, Field: p.Field, Detail: p.Message}
		}
	}
	return Verdict{}
}

// failureOf prefers a PF's problem to its message, which can also name the pods that another setting waits for.
func failureOf(config *nodeConfig, pf v2alpha1.PFStatus) string {
	for _, p := range config.Status.Problems {
		if pf.Entry != "" && strings.HasPrefix(p.Field, pf.Entry) && (p.Interface == "" || p.Interface == pf.Name) {
			return p.Message
		}
	}
	return pf.Message
}

// Config judges a node's whole config. The node serves it if every setting is applied and some pool has devices,
// because one config may have pools for several kinds of nodes. A PF that waits for its pods is no failure.
func Config(config *nodeConfig) Verdict {
	if v := Agent(config); v.State != Serves {
		return v
	}
	if v := Applied(config); v.State != Serves {
		return v
	}
	if i := slices.IndexFunc(config.Status.PFs, func(pf v2alpha1.PFStatus) bool {
		return isChanging(pf) && pf.Entry != wishes.PFEntry
	}); i >= 0 {
		return Verdict{State: Waiting, Cause: Unmet, Detail: config.Status.PFs[i].Message}
	}
	for _, p := range config.Status.Problems {
		isUnmet := p.Reason == problem.ReasonConfigNotMet && p.Impact != v2alpha1.ImpactNotice
		if isUnmet || p.Reason == problem.ReasonRestartRequired {
			return Verdict{State: Failed, Cause: Unmet, Subject: p.Field, Detail: p.Message}
		}
	}
	var pools []Verdict
	for _, pool := range config.Spec.Pools {
		pools = append(pools, Devices(config, pool))
	}
	if len(pools) == 0 {
		return Verdict{}
	}
	return slices.MinFunc(pools, func(a, b Verdict) int { return cmp.Compare(a.State, b.State) })
}

// Draws returns a test for the ports whose devices a pool asks for.
func Draws(pool poolConfig) func(poolfilter.Port) bool {
	return func(p poolfilter.Port) bool { return p.In(pool.Filter) >= poolfilter.Includes }
}
