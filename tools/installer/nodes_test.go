// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/tools/chart"
)

var (
	linux         = corev1.PodSpec{NodeSelector: map[string]string{corev1.LabelOSStable: "linux"}}
	architectures = []string{"amd64", "arm64"}
)

// node returns a node on which the driver works, with changes such as "runtime=containerd://1.7.0". Any other key is a
// label.
func node(name string, changes ...string) corev1.Node {
	n := corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelOSStable: "linux"}},
		Status: corev1.NodeStatus{
			Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
			NodeInfo: corev1.NodeSystemInfo{
				KubeletVersion: "v1.34.2", KernelVersion: "5.14.0-427.el9.x86_64", Architecture: "arm64",
				ContainerRuntimeVersion: "containerd://2.0.0", OSImage: "Debian GNU/Linux 13 (trixie)",
			},
		},
	}
	info := &n.Status.NodeInfo
	fields := map[string]*string{
		"kubelet": &info.KubeletVersion, "kernel": &info.KernelVersion, "cpu": &info.Architecture, "os": &info.OSImage,
		"runtime": &info.ContainerRuntimeVersion, "ready": (*string)(&n.Status.Conditions[0].Status),
	}
	for _, change := range changes {
		if key, value, _ := strings.Cut(change, "="); fields[key] != nil {
			*fields[key] = value
		} else {
			n.Labels[key] = value
		}
	}
	return n
}

func TestCheckNodes(t *testing.T) {
	for change, want := range map[string]struct{ refusal, warning string }{
		"kubelet=v1.34.0-rc.1":             {warning: "b: kubelet v1.34.0-rc.1 stops preparing claims"},
		"kubelet=v1.34.1+k3s1":             {warning: "b: kubelet v1.34.1+k3s1 stops preparing claims"},
		"kubelet=v1.33.9+k3s1":             {refusal: "b: kubelet is v1.33.9+k3s1; upgrade it to 1.34"},
		"kernel=5.4.0-150-generic":         {refusal: "b: the kernel is 5.4.0-150-generic; upgrade it to 5.14"},
		"kernel=6.12.34+rpt-rpi-2712":      {},
		"cpu=arm":                          {refusal: "b: the CPU is arm, but the images are for amd64 and arm64"},
		"runtime=docker://28.1.1":          {refusal: "b: Docker"},
		"runtime=containerd://1.6.20~ds1":  {refusal: "b: containerd 1.6.20~ds1 lacks NRI"},
		"runtime=containerd://1.7.20-k3s1": {warning: "b: containerd 1.7.20-k3s1 needs NRI and CDI turned on"},
		"runtime=containerd://2.1.4-k3s2":  {},
		"runtime=cri-o://1.27.8":           {refusal: "b: cri-o 1.27.8 lacks"},
		"runtime=cri-o://1.29.1":           {warning: "b: cri-o 1.29.1 needs NRI"},
		"runtime=cri-o://1.34.1-2.el9":     {},
		"runtime=other://1.0":              {warning: `b: the container runtime "other://1.0" is unknown`},
		"os=Talos (v1.13.2)":               {warning: "b: Talos (v1.13.2) needs NRI turned on"},
		"os=Talos (v1.14.0)":               {},
		"ready=Unknown":                    {warning: "b: the node is not ready"},
	} {
		warnings, err := checkNodes([]corev1.Node{node("a"), node("b", change)}, linux, architectures)
		if want.refusal != "" {
			require.ErrorContains(t, err, "\n  "+want.refusal, change)
			continue
		}
		require.NoError(t, err, change)
		if want.warning == "" {
			require.Empty(t, warnings, change)
		} else {
			require.Len(t, warnings, 1, change)
			require.Contains(t, warnings[0], "Warning: "+want.warning)
		}
	}
}

func TestCheckOnlyNodesWithAgents(t *testing.T) {
	windows := node("b", corev1.LabelOSStable+"=windows", "runtime=containerd://1.6.0")
	_, err := checkNodes([]corev1.Node{node("a"), windows}, linux, architectures)
	require.NoError(t, err)
	_, err = checkNodes([]corev1.Node{windows}, linux, architectures)
	require.ErrorContains(t, err, "would run on no node")
}

func TestManyNodesShareOneWarning(t *testing.T) {
	var nodes []corev1.Node
	for i := range 1000 {
		nodes = append(nodes, node(fmt.Sprintf("n%03d", i), "runtime=containerd://1.7.0"))
	}
	warnings, err := checkNodes(nodes, linux, architectures)
	require.NoError(t, err)
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0], "n000, n001, n002 and 997 more: ")
}

func TestPlatforms(t *testing.T) {
	recognized := []string{"platforms/eks-overlay.yaml"} // see platformOf
	for change, want := range map[string]string{
		"kubelet=v1.35.1+k3s1": "k3s", "kubelet=v1.35.1+rke2r1": "rke2", "kubelet=v1.35.1+k0s": "k0s",
		"microk8s.io/cluster=true": "microk8s", "node.openshift.io/os_id=rhcos": "openshift", "os=Talos (v1.14.0)": "talos",
		"os=Container-Optimized OS from Google": "gke-cos",
	} {
		files := platformFiles([]corev1.Node{node("a", change), node("b", change), node("c")})
		require.Equal(t, []string{"platforms/" + want + ".yaml"}, files)
		recognized = append(recognized, files...)
	}
	// RKE2 has the containerd of K3s, so that version proves nothing.
	require.Empty(t, platformFiles([]corev1.Node{node("a", "kubelet=v1.35.1-eks-113cf36", "runtime=containerd://2.1.4-k3s2")}))

	c, err := chart.Load()
	require.NoError(t, err)
	var files []string
	for _, f := range c.Files {
		if strings.HasPrefix(f.Name, "platforms/") {
			files = append(files, f.Name)
		}
	}
	require.ElementsMatch(t, files, recognized, "teach platformOf each platform of the chart")
	require.Equal(t, ">="+minKubernetes+".0-0", c.Metadata.KubeVersion)

	p := plan{nodes: []corev1.Node{node("a", "kubelet=v1.35.1+k0s"), node("b", "os=Talos (v1.14.0)")}}
	require.NoError(t, p.chooseValues(c, Options{}))
	require.NotContains(t, p.values, "agent")
	require.Contains(t, p.notes[0], "different values files (platforms/k0s.yaml, platforms/talos.yaml)")
}
