// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import (
	"testing"

	"github.com/containerd/nri/pkg/api"
	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// A container keeps its own variables, even empty ones.
func TestEnvironment(t *testing.T) {
	f := newFixture(t)
	f.hooks.Environment = func(pod kubetypes.UID, devices []string) map[string]string {
		return map[string]string{"OWN": "1", "EMPTY": "2", "NEW": string(pod) + " " + devices[0]}
	}
	adjustment, _, err := f.hooks.CreateContainer(t.Context(), newSandbox("pod", "s1"), &api.Container{
		Env: []string{"DPDK=yes", "OWN=0", "EMPTY=", "NEWER=0"}, CDIDevices: []*api.CDIDevice{{Name: "a/b=c"}},
	})
	require.NoError(t, err)
	require.Equal(t, []*api.KeyValue{{Key: "NEW", Value: "pod a/b=c"}}, adjustment.GetEnv())
}

func TestResourceVariables(t *testing.T) {
	f := newFixture(t)
	pod := newSandbox("pod", "s1")
	f.hooks.PCIAddresses = func(kubetypes.UID) map[string]string { return map[string]string{"net1": "a", "net2": "b"} }
	for annotation, want := range map[string][]*api.KeyValue{
		`{"my-site.io/vf": {"*": ["net2", "net9", "net1"]}}`: {{Key: "PCIDEVICE_MY-SITE_IO_VF", Value: "b,a"}},
		`{"example.com/vf": {"other": ["net1"]}}`:            nil,
		`{"a=b": {"*": ["net1"]}}`:                           nil,
		`[`:                                                  nil,
	} {
		pod.Annotations = map[string]string{multus.ResourceDevicesAnnotation: annotation}
		adjustment, _, err := f.hooks.CreateContainer(t.Context(), pod, &api.Container{Name: "app"})
		require.NoError(t, err)
		require.Equal(t, want, adjustment.GetEnv(), annotation)
	}
}

func TestMergedVariablesReplaceThoseOfCDI(t *testing.T) {
	f := newFixture(t)
	f.hooks.MergedVariables = func(devices []string) map[string]string {
		return map[string]string{"PCIDEVICE_X": devices[0] + "," + devices[1]}
	}
	adjustment, _, err := f.hooks.CreateContainer(t.Context(), newSandbox("pod", "s1"), &api.Container{
		Env: []string{"PCIDEVICE_X=b"}, CDIDevices: []*api.CDIDevice{{Name: "a"}, {Name: "b"}},
	})
	require.NoError(t, err)
	require.Equal(t, []*api.KeyValue{{Key: "PCIDEVICE_X", Value: "a,b"}}, adjustment.GetEnv())
}
