// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/debug"
)

// checker is an agent with prepared answers.
type checker struct {
	node   checkreport.Report
	device func(context.Context, checkreport.DeviceRequest) (checkreport.DeviceReport, error)
}

func (c *checker) CheckNode() checkreport.Report { return c.node }

func (c *checker) CheckDevice(ctx context.Context, r checkreport.DeviceRequest) (checkreport.DeviceReport, error) {
	return c.device(ctx, r)
}

func withChecks(c *checker) cell.Cell {
	return cell.Invoke(func(routes *debugapi.AgentRoutes, db *statedb.DB) { routes.Handler = debug.NewHandler(db, c) })
}

// startChecker returns a function that runs the check command against the agent.
func startChecker(t *testing.T, cells ...cell.Cell) func(args ...string) (string, error) {
	socket := filepath.Join(t.TempDir(), "cilium.sock")
	startAgent(t, socket, cells...)
	return func(args ...string) (string, error) {
		return dbg(t, append([]string{"--socket-path", socket, "networkdriver", "check"}, args...)...)
	}
}

func TestCheckNode(t *testing.T) {
	report := checkreport.Report{
		Kernel: "6.12.0", IOMMU: "on", NRI: "connected", CDI: "works", RDMAMode: "exclusive",
		PFs: []checkreport.PF{
			{Address: "0000:03:00.0", Interface: "ens1f0", Driver: "ice", Firmware: "4.40", Mode: "legacy", Link: "up", VFs: 4, MaxVFs: 64},
			{Address: "0000:04:00.0"},
		},
		Findings: []checkreport.Finding{{Severity: checkreport.Warning, Subject: "0000:04:00.0", Message: "no driver: load it"}},
	}
	check := startChecker(t, withChecks(&checker{node: report}))
	out, err := check()
	require.NoError(t, err, "a warning is no failure")
	require.Equal(t, `Kernel:      6.12.0
IOMMU:       on
NRI:         connected
CDI:         works
RDMA mode:   exclusive

PF             INTERFACE   DRIVER   FIRMWARE   MODE     LINK   VFS
0000:03:00.0   ens1f0      ice      4.40       legacy   up     4/64
0000:04:00.0   -           -        -          -        -      -

Warning: 0000:04:00.0: no driver: load it
`, out)
	_, err = check("-o", "xml")
	require.EqualError(t, err, `--output: "xml" is neither table nor json`)
	_, err = check("--vlan", "5")
	require.ErrorContains(t, err, "also set --device")

	report.Add(checkreport.Error, "NRI", "enable it")
	out, err = startChecker(t, withChecks(&checker{node: report}))("-o", "json")
	require.EqualError(t, err, "the node does not work as it is configured")
	require.Contains(t, out, `"severity": "Error"`)

	_, err = startChecker(t, cell.Invoke(func(routes *debugapi.AgentRoutes) { routes.Handler = nil }))()
	require.ErrorContains(t, err, "this program does not run the network driver")
}

func TestCheckDevice(t *testing.T) {
	check := startChecker(t, withChecks(&checker{
		device: func(_ context.Context, r checkreport.DeviceRequest) (checkreport.DeviceReport, error) {
			report := checkreport.DeviceReport{Device: r.Device, Driver: "iavf", Peer: "peer", Results: []checkreport.Result{
				{Feature: "attach", Outcome: checkreport.Works, FramePassed: true, Proved: true, Restored: true,
					Timings: checkreport.Timings{
						Prepare: 1600 * time.Microsecond, Attach: time.Second,
						Detach: 40 * time.Millisecond, Release: time.Microsecond,
					}},
				{Feature: "rdma", Outcome: checkreport.Refused, Reason: "no RDMA device", Restored: true},
				{Feature: "trust", Outcome: checkreport.Works, FramePassed: true, Restored: true,
					Notes: []string{"slow"}},
			}}
			if r.Device == "" {
				return report, errors.New("no such device")
			}
			if r.VLAN != 4094 {
				report.Results[1].Outcome = checkreport.Failed
				report.Results[1].Restored = r.VLAN == 5
			}
			return report, nil
		},
	}))
	out, err := check("--device", "vf")
	require.NoError(t, err)
	require.Equal(t, `Device:   vf (iavf)
Peer:     peer

FEATURE   RESULT     FRAME    PREPARE   ATTACH   DETACH   RELEASE
attach    proved     passed   2ms       1000ms   40ms     0ms
rdma      refused    -        -         -        -        -
trust     accepted   passed   -         -        -        -

A feature is proved if frames have shown its effect, and accepted if the card has only taken the request.
rdma refused: no RDMA device
trust: slow
The device is restored.
`, out)
	out, err = check("--device", "vf", "-o", "json")
	require.NoError(t, err)
	require.Equal(t, 2, strings.Count(out, `"outcome": "works"`), "scripts see no difference in the outcome")
	require.Equal(t, 1, strings.Count(out, `"proved": true`))
	_, err = check("--device", "vf", "--vlan", "5")
	require.ErrorContains(t, err, "a feature has failed")
	out, err = check("--device", "vf", "--vlan", "6")
	require.ErrorContains(t, err, "a device is not restored")
	require.NotContains(t, out, "The device is restored.")
	_, err = check("--device", "")
	require.EqualError(t, err, "no such device", "an empty shell variable must not pass as a check of the node")
}

func TestCheckEndsWithItsClient(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	socket := filepath.Join(t.TempDir(), "cilium.sock")
	ended := make(chan struct{})
	startAgent(t, socket, withChecks(&checker{
		device: func(ctx context.Context, _ checkreport.DeviceRequest) (checkreport.DeviceReport, error) {
			interrupt()
			<-ctx.Done()
			close(ended)
			return checkreport.DeviceReport{}, ctx.Err()
		},
	}))
	_, err := debug.NewClient(socket).CheckDevice(ctx, checkreport.DeviceRequest{})
	require.ErrorIs(t, err, context.Canceled)
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Fatal("the check still runs")
	}
}
