// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/traffic"
	"github.com/cilium/networkdriver/test/e2e/promises"
)

// This file disturbs the pod of TestPromises, and checks that its user sees no change.

// checkUndisturbed requires that the pod loses no packet during a disturbance, and is the same afterwards.
func (s *promiseSite) checkUndisturbed(check promises.Check, connection *echoConnection, disturb func()) {
	lost := s.pingApp()
	var before string
	s.eventually("the pod's addresses", func() string {
		before = s.podKernel()
		return problemIf(strings.Contains(before, "tentative"), before)
	})
	disturb()
	problems := []string{lost(), connection.problem(), cmp.Diff(before, s.podKernel())}
	conditions := s.devicesOf(s.app)[0].Conditions
	if !meta.IsStatusConditionTrue(conditions, "Ready") || meta.IsStatusConditionFalse(conditions, "Healthy") {
		problems = append(problems, fmt.Sprintf("its claim has %+v", conditions))
	}
	s.judge(check, s.app, strings.TrimSpace(strings.Join(problems, "\n")))
	s.checkLAN()
	s.checkService()
}

// podKernel returns the pod's network configuration, without lifetimes.
func (s *promiseSite) podKernel() string {
	all := s.inNetNSOf(s.app, `ip -d link; ip address | grep inet; ip route show table all; ip rule; ip -6 rule
ip neighbor show nud permanent; tc qdisc; nft list tables | sort`)
	all = regexp.MustCompile(` expires -?\d+sec`).ReplaceAllString(all, "")
	// An advertised route begins as a stand-in, which the agent removes some time after the router has repeated it.
	advertised := regexp.MustCompile(`(?m)^(\S+( via \S+)? dev \S+) proto (ra|kernel) metric \d+ .*(pref \w+)$`)
	lines := strings.Split(advertised.ReplaceAllString(all, "$1 $4"), "\n")
	return strings.Join(slices.Compact(lines), "\n")
}

// checkRestarts kills the agent and restarts it gracefully, and watches until the last one has scanned for drops.
func (s *promiseSite) checkRestarts(drops provokedDrops) {
	if drops.hasForgery() {
		s.waitForEvent(s.app.Name, claimdevices.ConditionFramesDropped)
	}
	events := s.eventCounts()
	claimProblem := s.watchClaim(drops)
	restarts := []func(){func() { s.deleteAgent(s.node) }, s.killAgentPod}
	if s.plan.KillsFirst {
		slices.Reverse(restarts)
	}
	for _, restart := range restarts {
		restart()
	}
	metrics := s.awaitScan()
	var again []string
	for cause, atLeast := range drops.atLeast {
		if counted := s.dropped(metrics, cause); counted >= atLeast {
			again = append(again, fmt.Sprintf("the new agent counts the earlier drops: %s has %v", cause, counted))
		}
	}
	s.judge(promises.RestartKeepsCounters, s.app, strings.Join(again, ", "))
	s.judge(promises.RestartKeepsClaim, s.app, claimProblem())
	s.judge(promises.RestartCausesNoEvent, s.app, cmp.Diff(events, s.eventCounts()))
}

// loseJournal starts an agent without the entries of its journal and its backup. A new pod shows that it has
// restored the others. A running agent would write the entries again, so it is stopped first.
func (s *promiseSite) loseJournal() {
	pid := pidOf(containerOf(s.agentPods()[s.node.Name()]))
	s.onNode(s.node, "kill -STOP "+pid+`
find /run/cilium/networkdriver /run/cilium-network-driver -maxdepth 1 \
  \( -name '*.json' -o -name id \) -delete`)
	s.killAgentPod()
	s.stopMember(s.mustStartWitness())
}

// killAgentPod kills the agent's container, and waits until the next one is ready.
func (s *promiseSite) killAgentPod() {
	killed := containerOf(s.agentPods()[s.node.Name()])
	s.kill(s.node, killed)
	s.eventually("the next agent", func() string {
		pod := s.agentPods()[s.node.Name()]
		isReady := containerOf(pod) != killed && pod.Status.ContainerStatuses[0].Ready
		return problemIf(!isReady, fmt.Sprintf("%+v", pod.Status))
	})
}

// awaitScan returns the agent's metrics once they have drops of a new pod, whose policy lets it send nothing. That pod
// takes the NIC's last device, and in a short range the last address. Its successor must then get both again.
func (s *promiseSite) awaitScan() (metrics string) {
	policy := s.policyFor(s.node.Name()+"-"+witnessRole, "policyTypes: [Egress]")
	require.NoError(s, s.Apply(s.ctx, policy))
	witness := s.mustStartWitness()
	s.await(promises.DropsAreCounted, witness, func() string {
		s.inNetNSOf(witness, "echo > /dev/udp/"+s.MainSubnet()+promises.Router+"/9; sleep 1")
		return problemIf(s.dropped(s.agentMetrics(), traffic.PolicyEgress) == 0, "its policy's drops are not counted")
	})
	s.stopMember(witness)
	s.stopMember(s.mustStartWitness())
	require.NoError(s, s.Delete(s.ctx, policy))
	return s.agentMetrics()
}

const witnessRole = "witness"

func (s *promiseSite) mustStartWitness() *member {
	m := s.startMember(witnessRole, "main", s.plan.Main)
	if m == nil {
		s.FailNow()
	}
	return m
}

// eventCounts returns how often the pod has had each event.
func (s *promiseSite) eventCounts() map[string]int32 {
	list, err := s.Client.CoreV1().Events(s.ns).List(s.ctx,
		metav1.ListOptions{FieldSelector: "involvedObject.uid=" + string(s.app.UID)})
	require.NoError(s, err)
	counts := map[string]int32{}
	for _, event := range list.Items {
		count := max(event.Count, 1)
		if event.Series != nil {
			count = event.Series.Count
		}
		counts[event.Reason+": "+event.Message] += count
	}
	return counts
}

// watchClaim returns a function that describes how each later version of the pod's claim differs from the present one.
func (s *promiseSite) watchClaim(drops provokedDrops) (problem func() string) {
	first := s.claimOf(s.app.Name)
	watch, err := s.Client.ResourceV1().ResourceClaims(s.ns).Watch(s.ctx,
		metav1.ListOptions{FieldSelector: "metadata.name=" + first.Name, ResourceVersion: first.ResourceVersion})
	require.NoError(s, err)
	differences := make(chan string, 1)
	s.Cleanup(watch.Stop)
	go func() {
		var all string
		previous := first
		for event := range watch.ResultChan() {
			claim, isClaim := event.Object.(*resourceapi.ResourceClaim)
			if !isClaim {
				break
			}
			mayEnd := drops.mayBeForgotten()
			all += cmp.Diff(statusText(previous, mayEnd), statusText(claim, mayEnd))
			previous = claim
		}
		differences <- all
	}()
	return func() string {
		select {
		case all := <-differences:
			return "the watch of the claim has ended early\n" + all
		default:
			watch.Stop()
			return <-differences
		}
	}
}

func statusText(claim *resourceapi.ResourceClaim, withoutDrops bool) string {
	devices := claim.Status.DeepCopy().Devices
	for i := range devices {
		if withoutDrops {
			meta.RemoveStatusCondition(&devices[i].Conditions, claimdevices.ConditionFramesDropped)
		}
	}
	text, err := yaml.Marshal(devices)
	return fmt.Sprint(string(text), err)
}
