// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

//go:build adapted

package cilium

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	healthtypes "github.com/cilium/cilium/pkg/hive/health/types"
	k8sclient "github.com/cilium/cilium/pkg/k8s/client"
	"github.com/cilium/cilium/pkg/k8s/client/testutils"
	"github.com/cilium/cilium/pkg/option"
	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/hivetest"
	"github.com/cilium/statedb"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/kubernetes"

	"github.com/cilium/networkdriver/integration/cilium/agent"
	"github.com/cilium/networkdriver/integration/cilium/internal/hosted"
	"github.com/cilium/networkdriver/integration/cilium/internal/testhost"
	"github.com/cilium/networkdriver/integration/cilium/operator"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config"
	"github.com/cilium/networkdriver/pkg/networkdriver"
)

// The adaptation also covers the fake client of Cilium's own tests.
var _ hosted.Clientset = (*testutils.FakeClientset)(nil)

// commandFlags are the flags that the driver shares with Cilium's packages daemon/cmd and operator/cmd. Those packages
// import the complete programs.
type commandFlags struct {
	Values map[string]any `mapstructure:",remain"`
}

func (commandFlags) Flags(flags *pflag.FlagSet) {
	for _, name := range []string{
		option.K8sNamespaceName, option.AutoCreateCiliumNodeResource,
		"leader-election-lease-duration", "leader-election-renew-deadline", "leader-election-retry-period",
	} {
		flags.String(name, "", "")
	}
}

type host func(...cell.Cell) *hive.Hive

// startHost starts Cilium's Hive with a cell. The result lists what the driver's modules report to Cilium's health.
func startHost(t *testing.T, newHive host, c cell.Cell, args ...string) (moduleHealth func() string) {
	h := newHive(c, cell.Invoke(func(db *statedb.DB, table statedb.Table[healthtypes.Status]) {
		moduleHealth = func() (lines string) {
			for s := range table.All(db.ReadTxn()) {
				if strings.Contains(s.ID.String(), "network-driver") {
					lines += s.ID.String() + ": " + s.Message + ": " + s.Error + "\n"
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
		host       host
		standalone cell.Cell
		hosted     func() cell.Cell
	}{
		"agent":    {testhost.Agent, networkdriver.Cell, agent.Cell[k8sclient.Clientset]},
		"operator": {testhost.Operator, config.Cell(config.DefaultConfig()), operator.Cell[k8sclient.Clientset]},
	} {
		t.Run(name, func(t *testing.T) {
			flags := cell.Config(commandFlags{})
			require.Panics(t, func() { c.host(flags, c.standalone) }, "the host must have the clashing flags")
			require.Empty(t, startHost(t, c.host, cell.Group(flags, c.hosted()), "--enable-k8s=false")(),
				"a disabled cell has no job and uses no client")

			health := startHost(t, c.host, c.hosted(),
				"--enable-k8s=false", "--enable-network-driver", "--network-driver-socket-path=")
			eventuallyContains(t, health, "checks: The network driver has stopped: the network driver cannot start: "+
				"--enable-network-driver needs Kubernetes")
		})
	}
}

// failingDialer makes each connection of Cilium's dialer fail with its error.
type failingDialer struct{ err error }

func (f failingDialer) ConfigureK8sClientsetDialer(d *net.Dialer) {
	d.Control = func(string, string, syscall.RawConn) error { return f.err }
}

// Cilium's dialer bypasses its host firewall. With several API servers, Cilium's own client can lose that dialer too.
func TestAllClientsUseCiliumsDialer(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	dialer := failingDialer{errors.New("the dialer of Cilium")}
	var cilium k8sclient.Clientset
	h := testhost.Agent(
		cell.Provide(func() k8sclient.ConfigureK8sClientsetDialer { return dialer }),
		cell.Invoke(func(c k8sclient.Clientset) { cilium = c }),
	)
	h.Viper().Set(option.K8sAPIServerURLs, []string{server.URL, server.URL})
	require.NoError(t, h.Populate(hivetest.Logger(t)))
	ours, err := hosted.Connect(cilium)
	require.NoError(t, err)
	for name, c := range map[string]kubernetes.Interface{"Cilium's": cilium, "ours": kubernetes.NewForConfigOrDie(ours)} {
		_, err := c.Discovery().ServerVersion()
		assert.ErrorIs(t, err, dialer.err, name)
	}
}
