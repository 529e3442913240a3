// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package clusterdevices

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// TestRecord checks that this package decodes the claim status data that the agent writes.
func TestRecord(t *testing.T) {
	for name, tt := range map[string]struct {
		config  types.DeviceConfig
		network string
		vlan    int
	}{
		"network": {types.DeviceConfig{Network: "storage", Joined: &types.Network{VLAN: 1001}}, "storage", 1001},
		"vlan":    {types.DeviceConfig{Vlan: ptr.To(7)}, "", 7},
		"neither": {types.DeviceConfig{}, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			raw, err := json.Marshal(types.Record{PodUID: "pod", Config: tt.config, Device: json.RawMessage("{}")})
			require.NoError(t, err)
			var use Use
			holder := use.read(&resourceapi.AllocatedDeviceStatus{Data: &runtime.RawExtension{Raw: raw}})
			require.Equal(t, "pod", holder)
			require.Equal(t, tt.network, use.Network)
			require.Equal(t, tt.vlan, use.VLAN)
		})
	}
	// Anyone who can write the status can store arbitrary data there.
	for _, raw := range []string{"", "null", "[]", `{"config": 1}`, `{"config": {"vlan": "x"}}`} {
		require.Zero(t, recordOf(&resourceapi.AllocatedDeviceStatus{Data: &runtime.RawExtension{Raw: []byte(raw)}}))
	}
}

// TestSections checks that the documentation sections that findings link to exist.
func TestSections(t *testing.T) {
	source, err := os.ReadFile("findings.go")
	require.NoError(t, err)
	found := regexp.MustCompile(`"([-\w]+\.md)#([-\w]+)"`).FindAllStringSubmatch(string(source), -1)
	require.Greater(t, len(found), 10)
	for _, f := range found {
		text, err := os.ReadFile(filepath.Join("..", "..", "Documentation", f[1]))
		require.NoError(t, err)
		headings := ""
		for _, line := range strings.Split(string(text), "\n") {
			if strings.HasPrefix(line, "#") {
				words := regexp.MustCompile(`[^-\w ]`).ReplaceAllString(strings.ToLower(strings.TrimLeft(line, "# ")), "")
				headings += "#" + strings.ReplaceAll(words, " ", "-") + "\n"
			}
		}
		assert.Contains(t, headings, "#"+f[2]+"\n", f[1])
	}
}
