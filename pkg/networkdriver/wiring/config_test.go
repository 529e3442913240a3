// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package wiring

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

func TestRenewInterfaces(t *testing.T) {
	auto := func(context.Context, *tables.DRAAllocation) string { return "by its pod" }
	for value, why := range map[string]string{"auto": "by its pod", "always": "--renew-interfaces is always", "never": ""} {
		c, err := Config{RenewInterfaces: value}.Complete()
		require.NoError(t, err)
		require.Equal(t, why, c.RebindReason(auto)(t.Context(), nil))
	}
	_, err := Config{RenewInterfaces: "false"}.Complete()
	require.EqualError(t, err, `--renew-interfaces: "false" must be auto, always or never`)
}

func TestJournalBackupDefault(t *testing.T) {
	for dir, want := range map[string]string{
		"/run/cilium/networkdriver": "/run/cilium-network-driver", "/var/run/cilium/x/": "/run/cilium-network-driver", "/run/own": "",
	} {
		c, err := Config{JournalDir: dir, RenewInterfaces: renewAuto}.Complete()
		require.NoError(t, err)
		require.Equal(t, want, c.JournalBackupDir)
	}
	_, err := Config{JournalDir: "/run/own", JournalBackupDir: "/run/own/", RenewInterfaces: renewAuto}.Complete()
	require.ErrorContains(t, err, "name another directory")
}

func TestInterfacesAreReboundAutomaticallyByDefault(t *testing.T) {
	require.Equal(t, "auto", DefaultConfig().RenewInterfaces)
}
