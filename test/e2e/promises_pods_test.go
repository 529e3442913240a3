// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/test/e2e/promises"
)

// This file has the networks and pods of TestPromises, and the checks that apply to each of those pods.

func (s *promiseSite) createNetwork(name string, network promises.Network) {
	spec, err := s.Spec(network)
	require.NoError(s, err)
	if network.Has(promises.Overlap) { // Only a network that has served goes on with an overlap.
		harmless := maps.Clone(spec)
		harmless["subnets"] = []any{map[string]any{"cidr": s.Fill("<site>.5.0/24")}}
		s.applyNetwork(name, harmless)
	}
	s.applyNetwork(name, spec)
}

// applyNetwork waits until the network is Serving.
func (s *promiseSite) applyNetwork(name string, spec map[string]any) {
	text, err := json.Marshal(spec)
	require.NoError(s, err)
	s.network(name, string(text))
	s.eventually("network "+s.networkName(name), func() string {
		object, err := s.Dynamic.Resource(networkResource).Get(s.ctx, s.networkName(name), metav1.GetOptions{})
		require.NoError(s, err)
		var stored v2alpha1.CiliumNetworkDriverNetwork
		require.NoError(s, runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &stored))
		conditions := stored.Status.Conditions
		return problemIf(!meta.IsStatusConditionTrue(conditions, "Serving"), fmt.Sprintf("%s: %+v", text, conditions))
	})
}

// startMember starts a pod with default capabilities, if the network permits those. It returns nil if the pod does not
// start.
func (s *promiseSite) startMember(role, networkName string, network promises.Network) *member {
	name := s.node.Name() + "-" + role
	choosesMAC := s.app == nil && network.Has(promises.ChosenMAC)
	s.customPod(name, s.node.Name(), s.networkName(networkName), func(pod *corev1.Pod) {
		pod.Labels = map[string]string{"name": name}
		security := &corev1.SecurityContext{}
		if network.Has(promises.Strict, promises.NoNetRaw) {
			security.Capabilities = &corev1.Capabilities{Drop: []corev1.Capability{"NET_RAW"}}
		}
		pod.Spec.Containers[0].SecurityContext = security
		if choosesMAC {
			pod.Annotations = map[string]string{podaddress.MACKey(s.networkName(networkName)): promises.MAC}
		}
	})
	m := &member{Pod: s.getPod(name), network: network}
	started := s.await(promises.StartsPod, m, func() string {
		m.Pod = s.getPod(name)
		if m.Status.Phase != corev1.PodRunning {
			return fmt.Sprintf("it is %s: %s", m.Status.Phase, strings.Join(s.events(name), " | "))
		}
		devices := s.devicesOf(m)
		return problemIf(len(devices) != 1 || devices[0].NetworkData == nil, fmt.Sprintf("its claim has %+v", devices))
	})
	if !started {
		s.deleteAndAwaitRelease(m)
		return nil
	}
	s.members = append(s.members, m)
	s.await(promises.PodGetsNetwork, m, func() string {
		for _, c := range network {
			if c.Script == "" || c.Name == promises.ChosenMAC && !choosesMAC {
				continue
			}
			script, want := s.Fill(c.Script), s.Fill(c.Want)
			out := s.inNetNSOf(m, script)
			if !strings.Contains(out, want) {
				return fmt.Sprintf("%s: %q is not in the output of %s: %s", c.Name, want, script, out)
			}
		}
		return ""
	})
	addresses := s.inNetNSOf(m, "ip -4 address show "+promises.PodIfName)
	if found := regexp.MustCompile(`inet ([\d.]+)`).FindStringSubmatch(addresses); found != nil {
		m.address = found[1]
	}
	return m
}

func (s *promiseSite) stopMember(m *member) {
	s.members = slices.DeleteFunc(s.members, func(other *member) bool { return other == m })
	s.deleteAndAwaitRelease(m)
}

func (s *promiseSite) deleteAndAwaitRelease(m *member) {
	s.deletePods(m.Name)
	s.waitForAllocations(s.node, len(s.members))
}

func (s *promiseSite) devicesOf(m *member) []resourceapi.AllocatedDeviceStatus {
	return s.claimOf(m.Name).Status.Devices
}

// enter returns the start of a command that runs a program of the node in the pod's network namespace.
func (s *promiseSite) enter(m *member) string {
	return "nsenter -t " + pidOf(containerOf(m.Pod)) + " -n "
}

// inNetNSOf returns the output of a script that runs with the node's programs and privileges. The script may fail.
func (s *promiseSite) inNetNSOf(m *member, script string) string {
	s.Helper()
	return s.onNode(s.node, s.enter(m)+"bash 2>&1 <<'END' || true\n"+script+"\nEND")
}

// checkMembers checks what each running pod must have, whatever else runs on its NIC.
func (s *promiseSite) checkMembers() {
	for _, m := range s.members {
		s.await(promises.KeepsEth0, m, func() string { return s.eth0Problem(m) })
		if m.network.Has(promises.Spoofing) && s.plan.Main.Has(promises.Macvlan) {
			s.await(promises.ReceivesVLANs, m, func() string { return s.vlansProblem(m) })
		}
	}
}

func (s *promiseSite) vlansProblem(m *member) string {
	return s.taggedFramesProblem(s.enter(m), promises.PodIfName)
}

// eth0Problem tries the paths that a pod has without a second network.
func (s *promiseSite) eth0Problem(m *member) string {
	const apiService = "10.96.0.1"
	var script string
	for name, address := range map[string]string{
		"its node": s.node.Address(), "another node": s.far.Address(), "the Service of the API server": apiService,
		"a pod of its node":     s.getPod(plainPod(s.node)).Status.PodIP,
		"a pod of another node": s.getPod(plainPod(s.far)).Status.PodIP,
	} {
		script += fmt.Sprintf("ping -c 1 -W 1 %s >/dev/null 2>&1 || echo no answer from %s\n", address, name)
	}
	problem := s.inNetNSOf(m, script)
	// No route can serve both sides of an overlap, so the claim must name the range instead.
	if m.network.Has(promises.Overlap) && problem == "no answer from a pod of another node" {
		for _, c := range s.devicesOf(m)[0].Conditions {
			if strings.Contains(c.Message, s.Fill("<far pods>.0/24")) {
				return ""
			}
		}
	}
	return problem
}
