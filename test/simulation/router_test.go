// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"net/netip"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// TestPodNeverGetsRoutersAddress kills the agent before each of its calls from a pod's creation until its containers
// run. The network has only a subnet, and a router has the address that the agent chooses first.
func TestPodNeverGetsRoutersAddress(t *testing.T) {
	for _, name := range []string{"app", "job"} {
		points := 0
		for killed := true; killed && !t.Failed(); points++ {
			dir := filepath.Join(stateDir(t), "node")
			synctest.Test(t, func(t *testing.T) {
				s := newSim(1, dir, mutant{})
				killed = startBesideRouter(s, name, points+1)
				s.shutdown()
				result{seed: s.seed, steps: s.steps, failure: s.failure, trace: s.trace}.report(t)
			})
		}
		t.Logf("%s: killed at %d points", name, points-1)
		if points < 20 {
			t.Error("the start of a pod has more calls")
		}
	}
}

// startBesideRouter returns false if the pod has started before the agent's call with that number.
func startBesideRouter(s *sim, name string, fatalCall int) (killed bool) {
	s.api.networks[0].Spec.Subnets = []v2alpha1.NetworkSubnet{{CIDR: "192.0.2.0/24"}}
	s.startAgent()
	s.startKubelet(map[kubetypes.UID]*claimInfo{})
	go s.controlPlane()
	s.within(time.Minute, "the agent starts", func() bool { return s.agent.serving })
	p := s.networkPod(name, 1)
	s.agent.crashIn = fatalCall
	s.within(5*time.Minute, "the pod starts with another address", func() bool {
		if s.agent == nil {
			killed = true
			s.startAgent()
		}
		if allocated := s.api.sortedAddresses(); !s.router.IsValid() && len(allocated) > 0 {
			s.router = netip.MustParseAddr(allocated[0].Spec.Address)
		}
		uses := s.uses()
		if slices.ContainsFunc(uses, func(u use) bool { return u.addr == s.router }) {
			s.fail("the pod has the router's address %s", s.router)
		}
		sb := s.kubelet.ready(p)
		return sb != nil && len(sb.containers) == len(p.containers) && len(uses) == 1
	})
	return killed
}
