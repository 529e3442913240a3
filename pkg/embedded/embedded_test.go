// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package embedded

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/testutils/embeddedtest"
)

type config struct {
	EnableNetworkDriver bool
	Port                int
	Names               []string
	Namespace           string
}

func (c config) Flags(flags *pflag.FlagSet) {
	flags.Bool("enable-network-driver", false, "")
	flags.Int("port", 0, "")
	flags.StringSlice("names", c.Names, "")
	flags.String("namespace", c.Namespace, "")
}

// driver returns a driver whose only cell invokes the functions.
func driver(invoke ...any) cell.Cell {
	defaults := config{Names: []string{"a", "b"}, Namespace: "default"}
	return Cell(Driver{
		Cells:     []cell.Cell{cell.Config(defaults), cell.Module("driver", "Driver", cell.Invoke(invoke...))},
		HostFlags: []string{"namespace"},
	})
}

func start(t *testing.T, c cell.Cell, args ...string) *embeddedtest.Host {
	return embeddedtest.Start(t, &rest.Config{}, c, append([]string{"--enable-network-driver"}, args...)...)
}

func TestFlags(t *testing.T) {
	var got config
	c := func() cell.Cell { return driver(func(c config) { got = c }) }
	start(t, c(), "--enable-network-driver=false")
	require.Zero(t, got, "a disabled driver is not built")
	start(t, c())
	require.Equal(t, config{true, 0, []string{"a", "b"}, "default"}, got)
	start(t, c(), "--port=7", "--names=x,y", "--names=z", "--namespace=hosts")
	require.Equal(t, config{true, 7, []string{"x", "y", "z"}, "hosts"}, got)
	start(t, c(), "--names=")
	require.Empty(t, got.Names)
}

func TestHostStartsWithoutTheDriver(t *testing.T) {
	never := func(jobs job.Group) {
		jobs.Add(job.OneShot("never", func(context.Context, cell.Health) error { t.Error("a job has started"); return nil }))
	}
	for want, c := range map[string]struct {
		invoke any
		arg    string
	}{
		`invalid argument "x" for "--port"`:                      {arg: "--port=x", invoke: func() {}},
		`invalid argument "maybe" for "--enable-network-driver"`: {arg: "--enable-network-driver=maybe", invoke: func() {}},
		"refused":       {arg: "--port=1", invoke: func() error { return errors.New("refused") }},
		"panic: broken": {arg: "--port=1", invoke: func() { panic("broken") }},
	} {
		host := start(t, driver(never, c.invoke), c.arg)
		host.AwaitHealth("The network driver has stopped: the network driver cannot start: " + want)
		host.AwaitHealth("Serving")
		status, err := debugapi.NewClient(host.Socket).Status(t.Context())
		require.NoError(t, err)
		require.False(t, status.Live)
		host.Stop()
	}
}

// A job that hangs keeps neither the other jobs nor the host from stopping.
func TestJobsStop(t *testing.T) {
	for _, cause := range []string{"panic", "host"} {
		stopped := make(chan struct{})
		provoke := make(chan struct{})
		host := start(t, driver(func(jobs job.Group) {
			jobs.Add(
				job.OneShot("first", func(ctx context.Context, _ cell.Health) error { <-ctx.Done(); close(stopped); return nil }),
				job.OneShot("hangs", func(context.Context, cell.Health) error { <-t.Context().Done(); return nil }),
				job.OneShot("panics", panics.Guard(func(context.Context, cell.Health) error { <-provoke; panic("broken") })),
			)
		}))
		host.AwaitHealth("Ready")
		if cause == "panic" {
			close(provoke)
			host.AwaitHealth("The network driver has stopped: the network driver has stopped after a panic: broken")
			<-stopped
			log, err := debugapi.NewClient(host.Socket).Log(t.Context())
			require.NoError(t, err)
			require.Contains(t, string(log), "embedded_test.go", "the bug report has the stack")
		}
		host.Stop()
		<-stopped
	}
}

func TestShutdownFailsACheck(t *testing.T) {
	start(t, driver(func(s hive.Shutdowner) { s.Shutdown() })).AwaitHealth("needs a restart of this pod")
}

type brokenCollector struct{}

func (brokenCollector) Describe(chan<- *prometheus.Desc) {}
func (brokenCollector) Collect(chan<- prometheus.Metric) { panic("broken") }

func TestMetrics(t *testing.T) {
	host := start(t, driver(func(r prometheus.Registerer) {
		pods := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "pods", Help: "Pods."}, []string{"pool"})
		pods.WithLabelValues("a").Set(2)
		r.MustRegister(pods, brokenCollector{})
	}))
	require.NoError(t, testutil.GatherAndCompare(host.Metrics,
		strings.NewReader("# HELP pods Pods.\n# TYPE pods gauge\npods{pool=\"a\"} 2\n")))
	host.AwaitHealth("continues after an internal error: collect the metrics")
}

func TestLocalAPIShowsOnlyTheDriver(t *testing.T) {
	var db *statedb.DB
	host := start(t, cell.Group(
		cell.Invoke(func(d *statedb.DB) error { db = d; _, err := tables.NewPoolTable(d); return err }),
		driver(func(d *statedb.DB) error { _, err := tables.NewDeviceTable(d); return err }),
	), "--port=7", "--secret=x")
	host.AwaitHealth("Serving")
	require.NotNil(t, db.GetTable(db.ReadTxn(), tables.DeviceTableName), "the host's StateDB has the driver's tables")
	api := debugapi.NewClient(host.Socket)
	dump, err := api.Dump(t.Context())
	require.NoError(t, err)
	require.JSONEq(t, `{"`+tables.DeviceTableName+`": []}`, string(dump))
	settings, err := api.Config(t.Context())
	require.NoError(t, err)
	require.Equal(t, "7", settings["port"])
	require.NotContains(t, settings, "secret")
}

func TestDriverRunsWithoutItsSocket(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	host := start(t, driver(func() {}), "--"+socketFlag+"="+file+"/socket")
	host.AwaitHealth("Cannot serve the local API")
	host.AwaitHealth("Ready")
}
