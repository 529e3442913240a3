// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"go.uber.org/goleak"
	resourceapply "k8s.io/client-go/applyconfigurations/resource/v1"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const waitFor, tick = 10 * time.Second, time.Millisecond

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testDriver, testNode, testBoot = claimtest.Driver, claimtest.NodeName, claimtest.BootID

// These short names keep a claim on one line of a test table.
var (
	newClaim   = claimtest.NewClaim
	forPod     = claimtest.ForPod
	withClass  = claimtest.WithClass
	withResult = claimtest.WithResult
	fromClass  = claimtest.FromClass
	fromClaim  = claimtest.FromClaim
	with       = claimtest.With
	podWith    = claimtest.PodWith
)

// fixture is a Manager on a fake node.
type fixture struct {
	*allocation.Manager
	*claimtest.Node
}

func newFixture(t testing.TB, devices ...string) *fixture {
	t.Helper()
	node := claimtest.NewNode(t, devices...)
	log := slog.New(slog.DiscardHandler)
	exec, checker := node.NewComponents(log)
	return &fixture{Node: node, Manager: allocation.New(claimtest.Complete(node, allocation.Params{
		Logger: log, Executor: exec, Admission: checker,
		Sandboxes: node.Host, SandboxesOf: node.Host.SandboxesOf, Events: node.Host,
		Restorer: allocation.NewRestorer(claimtest.Complete(node, allocation.RestorerParams{
			Executor: exec, Journal: node.EmptyJournal(),
		})),
		Metrics: allocation.NewMetrics(),
		MayUse:  func(types.Sandbox, string) bool { return true },
	}))}
}

// statusClient adapts the fake API server to the status writer.
type statusClient struct{ *claimtest.API }

func (c statusClient) ApplyClaimStatus(ctx context.Context, config *resourceapply.ResourceClaimApplyConfiguration, owner Owner) error {
	return c.Apply(ctx, config, owner.Driver, owner.Node)
}

// newWriter returns a writer with fakes for the dependencies that the test leaves out. No device is unhealthy.
func newWriter(t testing.TB, p WriterParams) *Writer {
	node := claimtest.NewNode(t)
	if p.DB != nil {
		node.DB = p.DB
		node.Faults = p.DB.GetTable(p.DB.ReadTxn(), node.Faults.Name()).(statedb.RWTable[*tables.DeviceHealth])
	}
	return NewWriter(claimtest.Complete(node, p, p.Client, NewCache()))
}
