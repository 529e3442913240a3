// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/e2e/promises"
)

// This file has the promises of TestPromises to the other hosts of the LAN. It needs two free devices, and no VLAN.

// createBeside creates a network with one address in the main network's pool.
func (s *promiseSite) createBeside(name, address string) {
	subnet := address[:strings.LastIndex(address, ".")] + ".0/24"
	var spec map[string]any
	require.NoError(s, yaml.Unmarshal([]byte(s.Fill(fmt.Sprintf(`{namespaceSelector: {}, pools: [<pool>],
deviceClass: {podIfName: %s}, subnets: [{cidr: %s, ranges: [{from: %[3]s, to: %[3]s}]}]}`, name, subnet, address))), &spec))
	s.applyNetwork(name, spec)
}

// checkTwoNetworks asks for one address of a pod that has two interfaces on the LAN.
func (s *promiseSite) checkTwoNetworks() {
	address := s.Fill("<site>.6.10")
	s.createBeside("left", address)
	s.createBeside("right", s.Fill("<site>.7.10"))
	name := s.node.Name() + "-both"
	s.customPod(name, s.node.Name(), s.networkName("left"), func(pod *corev1.Pod) {
		pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims,
			corev1.PodResourceClaim{Name: "right", ResourceClaimTemplateName: new(s.networkName("right"))})
		app := &pod.Spec.Containers[0]
		app.Resources.Claims = append(app.Resources.Claims, corev1.ResourceClaim{Name: "right"})
		app.SecurityContext = nil
	})
	s.waitRunning(name)
	both := &member{Pod: s.getPod(name)}

	asker := s.Fill("<site>.6.1")
	testenv.IP(s, s.host, "address add "+asker+"/24 dev "+s.lan.Untagged)
	var out []byte
	var answering []string
	s.eventually("an answer for "+address, func() string {
		out, _ = testenv.Command(s, s.host, s.Busybox(), "arping", "-b", "-c", "2", "-w", "2", "-s", asker,
			"-I", s.lan.Untagged, address).CombinedOutput()
		answering = regexp.MustCompile(`\[[0-9a-fA-F:]+\]`).FindAllString(string(out), -1)
		return problemIf(len(answering) == 0, string(out))
	})
	slices.Sort(answering)
	s.judge(promises.AnswersForItself, both, problemIf(len(slices.Compact(answering)) != 1, string(out)))

	s.deleteAndAwaitRelease(both)
	s.deleteNetwork("left")
	s.deleteNetwork("right")
}

// checkAddressOfHost gives a network a range whose only address is the file server's.
func (s *promiseSite) checkAddressOfHost() {
	s.createBeside("taken", s.OwnSubnet()+promises.FileServer)
	name := s.node.Name() + "-taken"
	s.customPod(name, s.node.Name(), s.networkName("taken"), func(pod *corev1.Pod) {
		pod.Spec.Containers[0].SecurityContext = nil
	})
	m := &member{Pod: s.getPod(name)}
	s.eventually("the result of the probe", func() string {
		m.Pod = s.getPod(name)
		events := strings.Join(s.events(name), " | ")
		return problemIf(m.Status.Phase != corev1.PodRunning && !strings.Contains(events, "cannot get another"), events)
	})
	s.judge(promises.HostKeepsAddress, m, problemIf(m.Status.Phase == corev1.PodRunning, "it runs"))
	s.deleteAndAwaitRelease(m)
	s.deleteNetwork("taken")
}
