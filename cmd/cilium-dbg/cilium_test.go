// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/hivetest"
	"github.com/cilium/hive/job"
	"github.com/cilium/hive/shell"
	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/health"
)

func TestCiliumsSpellingsOfTheDump(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	startAgent(t, socket)
	want, err := dbg(t, "--socket-path", socket, "statedb")
	require.NoError(t, err)
	got, err := dbg(t, "--socket-path", socket, "statedb", "dump")
	require.NoError(t, err)
	require.JSONEq(t, want, got)

	client := http.Client{Transport: &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) },
	}}
	response, err := client.Get("http://localhost/statedb/dump")
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.JSONEq(t, want, string(body))
}

func TestLiveShellSocketStays(t *testing.T) {
	dir := t.TempDir()
	other, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(dir, "shell")})
	require.NoError(t, err)
	populate := func() error {
		h := hive.New(job.Cell, cell.SimpleHealthCell, statedb.Cell, health.Cell, debugapi.Cell,
			shell.ServerCell(other.Addr().String()))
		h.Viper().Set("socket-path", filepath.Join(dir, "api"))
		return h.Populate(hivetest.Logger(t))
	}
	require.ErrorContains(t, populate(), "--shell-sock-path: another process listens")
	other.SetUnlinkOnClose(false)
	require.NoError(t, other.Close())
	require.NoError(t, populate(), "a stale socket is no obstacle")
}
