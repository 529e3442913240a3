// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/pkg/checkreport"
)

// addAgent creates the pod of an agent.
func (e *env) addAgent(namespace, node string) *corev1.Pod {
	set, err := labels.ConvertSelectorToLabelsMap(agentSelector)
	require.NoError(e, err)
	pod, err := e.client.CoreV1().Pods(namespace).Create(e.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "agent-" + node, Labels: set},
		Spec:       corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Name: agentContainer, Image: "agent"}}},
	}, metav1.CreateOptions{})
	require.NoError(e, err)
	return pod
}

// testFindings uses the agent's own type for the reports, so that nodeReport cannot drift from it.
func (e *env) testFindings() {
	e.createNamespace("findings")
	fresh := checkreport.Report{NRI: "socket found",
		PFs: []checkreport.PF{{Interface: "eth0", Driver: "igb", MaxVFs: 7}}}
	fresh.Add(checkreport.Warning, "IOMMU", "enable\x1b it")
	fresh.Add(checkreport.Warning, "pools", "the node publishes no devices")
	broken := checkreport.Report{NRI: "no socket"}
	broken.Add(checkreport.Warning, "SR-IOV", "no card supports VFs")
	broken.Add(checkreport.Error, "NRI", "enable NRI")
	c := *e.cluster
	c.exec = func(_ context.Context, pod *corev1.Pod, _ []string) ([]byte, error) {
		switch pod.Spec.NodeName {
		case "broken":
			data, _ := json.Marshal(broken)
			return data, errors.New("exit code 1")
		case "silent":
			return nil, errors.New("no route to host")
		}
		return json.Marshal(fresh)
	}
	e.addAgent("findings", "a")
	e.addAgent("findings", "b")
	var out strings.Builder
	require.NoError(e, c.reportFindings(e.Context(), &out, "findings"))
	require.Equal(e, `
The agents report:
  a, b: NICs: eth0 (igb, up to 7 VFs)
  a, b: NRI: socket found
  Warning: a, b: IOMMU: enable  it
No node publishes devices yet. Create a network, such as: kubectl ndev create lan --dhcp
`, out.String())

	e.addAgent("findings", "silent")
	require.NoError(e, c.reportFindings(e.Context(), &out, "findings"))
	require.Contains(e, out.String(), "Warning: silent: cannot ask the agent: no route to host\n")

	e.addAgent("findings", "broken")
	require.ErrorContains(e, c.reportFindings(e.Context(), &out, "findings"), "some nodes report an error")
	require.Contains(e, out.String(), "broken: NICs: none on the PCI bus, so no SR-IOV\n")
	require.Contains(e, out.String(), "Error: broken: NRI: enable NRI\n")
}
