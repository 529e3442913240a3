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
)

func readText(text string) Record {
	return ReadRecord(&resourceapi.AllocatedDeviceStatus{Data: &runtime.RawExtension{Raw: []byte(text)}})
}

// ReadRecord would hide a field whose type differs from the agent's.
func TestRecordFitsEveryVersion(t *testing.T) {
	files, err := filepath.Glob("../claimconfig/testdata/records*.jsonl")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		for line := range strings.Lines(string(data)) {
			require.NoError(t, json.Unmarshal([]byte(line), &Record{}), file)
			require.NotEmpty(t, readText(line).PodUID, file)
		}
	}
}

func TestReadRecordIsLenient(t *testing.T) {
	require.Equal(t, Record{PodUID: "pod", Config: Config{Network: "lan"}},
		readText(`{"version": 999, "config": {"new": 1, "mtu": "auto", "network": "lan"}, "podUID": "pod"}`))
	for _, text := range []string{
		"", "null", "[]", `{"config": 1}`, `{"config": {"vlan": "x"}}`,
		`{"podUID": "pod", "config": {"joined": {"addresses": ["x"]}}}`,
	} {
		require.Zero(t, readText(text), text)
	}
}
