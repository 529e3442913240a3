// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/test/e2e/promises"
)

// This file has the changes of TestPromises that must reach a running pod.

// checkLiveLimit sets the main network's bandwidth. Each rate is empty, or a whole number with the suffix M.
func (s *promiseSite) checkLiveLimit(egress, ingress string) {
	bandwidth := map[string]any{"egress": nil, "ingress": nil}
	want := map[string]string{}
	if egress != "" {
		bandwidth["egress"] = egress
		want[promises.PodIfName] = egress
	}
	if ingress != "" {
		bandwidth["ingress"] = ingress
		want["ifb"] = ingress
	}
	if len(want) == 0 {
		bandwidth = nil
	}
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"bandwidth": bandwidth}})
	require.NoError(s, err)
	_, err = s.Dynamic.Resource(networkResource).Patch(s.ctx, s.networkName("main"), types.MergePatchType, patch,
		metav1.PatchOptions{})
	require.NoError(s, err)
	// The name of the allowance's ifb has a further suffix.
	queue := regexp.MustCompile(`tbf \S+ dev (\w+)(?:-\w+)? .* rate (\S+)bit`)
	s.await(promises.LimitIsLive, s.app, func() string {
		qdiscs := s.inNetNSOf(s.app, "tc qdisc")
		// The agent deletes the allowance's ifb last. The next step would take a late deletion for a disturbance.
		if ingress == "" && strings.Contains(qdiscs, "dev ifb-") {
			return "the pod still has an ifb: " + qdiscs
		}
		found := map[string]string{}
		for _, match := range queue.FindAllStringSubmatch(qdiscs, -1) {
			found[match[1]] = match[2]
		}
		if maps.Equal(found, want) {
			return ""
		}
		// Nothing keeps the agent from applying the change here, so a reason in the claim would be no excuse.
		return fmt.Sprintf("the pod has the queues %v, want %v; its claim has %+v", found, want, s.devicesOf(s.app))
	})
}

// restoreLimit gives the main network the bandwidth of its plan again. A queue that stays keeps its counter.
func (s *promiseSite) restoreLimit() {
	var egress, ingress string
	if s.plan.Main.Has(promises.EgressLimit) {
		egress = promises.Rate
	}
	if s.plan.Main.Has(promises.IngressLimit) {
		ingress = promises.Rate
	}
	s.checkLiveLimit(egress, ingress)
}

// policyFor returns a policy of the main network that selects one pod and has its name.
func (s *promiseSite) policyFor(pod, rules string) []byte {
	return fmt.Appendf(nil, `apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {name: %[1]s, annotations: {k8s.v1.cni.cncf.io/policy-for: %[2]s}}
spec: {podSelector: {matchLabels: {name: %[1]s}}, %[3]s}
`, pod, s.networkName("main"), rules)
}

// appPolicy admits the router and the node, but not the stranger.
func (s *promiseSite) appPolicy() []byte {
	return s.policyFor(s.app.Name, fmt.Sprintf(
		`policyTypes: [Ingress], ingress: [{from: [{ipBlock: {cidr: %s.0/29}}, {ipBlock: {cidr: "%s/120"}}]}]`,
		s.MainSubnet(), s.MainPrefix()))
}

func (s *promiseSite) applyPolicy() {
	s.awaitStranger(true)
	require.NoError(s, s.Apply(s.ctx, s.appPolicy()))
	s.awaitStranger(false)
}

func (s *promiseSite) removePolicy() {
	s.awaitStranger(false)
	require.NoError(s, s.Delete(s.ctx, s.appPolicy()))
	s.awaitStranger(true)
}

// awaitStranger waits until the pod answers the stranger, or does not. The router is the control.
func (s *promiseSite) awaitStranger(isAnswered bool) {
	s.await(promises.PolicyIsLive, s.app, func() string {
		var problems []string
		if s.pingsFromHost(s.MainSubnet()+promises.Stranger, s.app.address) != isAnswered {
			problems = append(problems, fmt.Sprint("the pod's answer to the stranger is ", !isAnswered))
		}
		if !s.pingsFromHost(s.MainSubnet()+promises.Router, s.app.address) {
			problems = append(problems, "the pod does not answer the router")
		}
		return strings.Join(problems, ", ")
	})
}
