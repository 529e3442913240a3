// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package definitions

import (
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/multus"
)

func TestEditNeverWeakensPolicy(t *testing.T) {
	class := resourceapi.DeviceClass{}
	class.Annotations = map[string]string{multus.ClassDeviceAnnotation: "bridge br0", multus.ClassPoolsAnnotation: "a"}
	networkFor := func(mode string) *networkSpec {
		nad := newNAD()
		nad.SetName("lan")
		nad.SetAnnotations(map[string]string{multus.PolicyAnnotation: mode})
		nad.Object["spec"] = map[string]any{"config": `{"type": "bridge", "bridge": "br0", "ipam": {"type": "dhcp"}}`}
		d, err := (&reconciler{}).convert(&source{nad, []resourceapi.DeviceClass{class}})
		require.NoError(t, err)
		return d.Network
	}
	modes := []string{"", v2alpha1.PolicyBestEffort, v2alpha1.PolicyStrict}
	for i, before := range modes {
		s := &state{joined: []*network{{Spec: *networkFor(before)}}}
		require.Equal(t, i > 0, s.checkPolicy(nil) != nil, "from %q to no network", before)
		for j, after := range modes {
			require.Equal(t, j < i, s.checkPolicy(networkFor(after)) != nil, "from %q to %q", before, after)
		}
	}
}
