// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// bypass returns how the container can get around network policy and how to prevent that, or "".
func (c container) bypass() string {
	switch {
	case c.privileged:
		return problem.Sprintf("container %s is privileged", c.name).Fix("remove securityContext.privileged")
	case c.has == netAdmin:
		return problem.Sprintf("container %s has NET_ADMIN", c.name).
			Fix("remove it from securityContext.capabilities.add")
	case c.has == netRaw:
		return problem.Sprintf("container %s has NET_RAW", c.name).Fix("name it in securityContext.capabilities.drop")
	}
	return ""
}

// PolicyPod describes a pod with claims for network policy, and names the container with the worst bypass.
func (ch *Checker) PolicyPod(uid kubetypes.UID) (pod netpolicy.Pod, bypass netpolicy.Bypass, known bool) {
	kept, _ := ch.pods.of(uid)
	for _, c := range kept.containers {
		next := netpolicy.Bypass{Cause: c.bypass(), OnlyNetRaw: !c.privileged && c.has == netRaw}
		isWorse := bypass.Cause == "" || (bypass.OnlyNetRaw && !next.OnlyNetRaw)
		if !c.idle && next.Cause != "" && isWorse {
			bypass = next
		}
	}
	return kept.policy, bypass, len(kept.uses) > 0
}

// OnPodChange sets a function that gets the namespace of each changed pod with claims. Call it before [Checker.Follow].
func (ch *Checker) OnPodChange(changed func(namespace string)) { ch.pods.changed = changed }

// notify reports changed pods. The caller must not hold the store's lock.
func (s *store) notify(pods ...any) {
	for _, object := range pods {
		pod := object.(*corev1.Pod)
		if len(usesOf(pod)) == 0 {
			continue
		}
		if s.review != nil {
			s.review(pod)
		}
		if s.changed != nil {
			s.changed(pod.Namespace)
		}
	}
}

// checkStrictPolicy checks a starting container, which may have been added after its pod's claim was prepared.
func checkStrictPolicy(pod spec, name string, row *tables.DRAAllocation) error {
	if row.Enforcement() == nil {
		return nil
	}
	bypass := problem.Sprintf("the agent has not yet read the capabilities of container %s", name).
		Fix("wait for the next attempt")
	if i := slices.IndexFunc(pod.containers, func(c container) bool { return c.name == name }); i >= 0 {
		bypass = pod.containers[i].bypass()
	}
	return netpolicy.CheckStrict(row.Config.Network, row.Enforcement(), bypass)
}
