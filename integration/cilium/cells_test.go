// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package cilium

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	healthtypes "github.com/cilium/cilium/pkg/hive/health/types"
	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/hivetest"
	"github.com/cilium/statedb"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/integration/cilium/internal/testhost"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/networkdriver"
)

// startHost starts Cilium's Hive with a cell. The result lists what the driver's modules report to Cilium's health.
func startHost(t *testing.T, c cell.Cell, args ...string) (moduleHealth func() string) {
	h := testhost.New(c, cell.Invoke(func(db *statedb.DB, table statedb.Table[healthtypes.Status]) {
		moduleHealth = func() (lines string) {
			for s := range table.All(db.ReadTxn()) {
				if strings.Contains(s.ID.String(), "network-driver") {
					lines += s.ID.String() + ": " + s.Message + "\n"
				}
			}
			return lines
		}
	}))
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	h.RegisterFlags(set)
	require.NoError(t, set.Parse(args))
	log := hivetest.Logger(t)
	require.NoError(t, h.Start(log, t.Context()))
	t.Cleanup(func() { require.NoError(t, h.Stop(log, context.Background())) })
	return moduleHealth
}

func eventuallyContains(t *testing.T, get func() string, want string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) { require.Contains(c, get(), want) },
		2*time.Minute, 500*time.Millisecond)
}

func TestCells(t *testing.T) {
	for name, c := range map[string]struct {
		standalone cell.Cell
		hosted     func() cell.Cell
	}{
		"agent":    {networkdriver.Cell, AgentCell[testhost.Clientset]},
		"operator": {config.Cell, OperatorCell[testhost.Clientset]},
	} {
		t.Run(name, func(t *testing.T) {
			require.Panics(t, func() { testhost.New(c.standalone) }, "the host must have the clashing flags")
			require.Empty(t, startHost(t, c.hosted())(), "a disabled cell has no job and uses no client")

			h := testhost.New(c.hosted())
			h.Viper().Set("enable-network-driver", true)
			require.ErrorContains(t, h.Populate(hivetest.Logger(t)), "needs Kubernetes")
		})
	}
}

func TestSettingsOfTheHost(t *testing.T) {
	got, err := newFlags(config.DefaultConfig(), "k8s-namespace").parse(cell.AllSettings{
		"k8s-namespace": "", "leader-election-lease-duration": "1m", "network-driver-agent-selector": "", "other": 1,
	})
	require.NoError(t, err)
	want := config.DefaultConfig()
	want.LeaderElectionLeaseDuration, want.NetworkDriverAgentSelector = time.Minute, ""
	require.Equal(t, want, got)
}

// The driver's request for a shutdown fails a check. The host's own request still ends the program.
func TestHostKeepsRunning(t *testing.T) {
	byHost := errors.New("stopped by the host")
	driver := cell.Module("driver", "Driver", cell.Invoke(func(s hive.Shutdowner, checks *health.Checks) {
		s.Shutdown(hive.ShutdownWithError(errors.New("stopped by the driver")))
		require.False(t, checks.Status().Live)
	}))
	h := testhost.New(
		cell.Module("adapter", "Adapter",
			cell.ProvidePrivate(func() enabled { return false }), hosted[testhost.Clientset](driver)),
		cell.Invoke(func(s hive.Shutdowner) { s.Shutdown(hive.ShutdownWithError(byHost)) }),
	)
	require.ErrorIs(t, h.Run(hivetest.Logger(t)), byHost)
}
