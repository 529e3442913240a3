// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimdevices

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
)

func readText(text string) claimconfig.Record {
	return ReadRecord(&resourceapi.AllocatedDeviceStatus{Data: &runtime.RawExtension{Raw: []byte(text)}})
}

func TestRecordFitsEveryVersion(t *testing.T) {
	files, err := filepath.Glob("../claimconfig/testdata/records*.jsonl")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		for line := range strings.Lines(string(data)) {
			require.NoError(t, json.Unmarshal([]byte(line), &claimconfig.Record{}), file)
			require.NotEmpty(t, readText(line).PodUID, file)
		}
	}
}

func TestReadRecordIsLenient(t *testing.T) {
	require.Equal(t, claimconfig.Record{Version: 999, PodUID: "pod", Config: claimconfig.DeviceConfig{Network: "lan"}},
		readText(`{"version": 999, "config": {"new": 1, "mtu": "auto", "network": "lan"}, "podUID": "pod"}`))
	for _, text := range []string{
		"", "null", "[]", `{"config": 1}`, `{"config": {"mtu": "x"}}`,
		`{"podUID": "pod", "config": {"joined": {"addresses": ["x"]}}}`,
	} {
		require.Zero(t, readText(text), text)
	}
}
