// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The record is unexported, so its compatibility test is here and not in test/compat.
func TestCompatRecord(t *testing.T) {
	paths, err := filepath.Glob("../../api/released/*/stored/amd-host-device/*.json")
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	for _, path := range paths {
		released, err := os.ReadFile(path)
		require.NoError(t, err)
		r, err := decodeRecord(released)
		require.NoError(t, err, "The plugin cannot read %s, which a release wrote. Keep the released JSON tags.", path)
		require.Equal(t, filepath.Base(path), r.attachment().file(), "Keep the released file name.")
		written, err := json.Marshal(r)
		require.NoError(t, err)
		require.Equal(t, withoutMACOfVF(string(released)), string(written),
			"The plugin does not write back what it read from %s. Keep the released JSON tags.", path)
	}
}

// withoutMACOfVF removes the permanent MAC address of a VF, which releases up to 0.13.0 have stored for a downgrade.
func withoutMACOfVF(released string) string {
	if !strings.Contains(released, "vfPermanentMAC") {
		return released
	}
	return regexp.MustCompile(`"(permanentMAC|vfPermanentMAC)":"[^"]*",`).ReplaceAllString(released, "")
}
