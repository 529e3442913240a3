// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"log/slog"
	"testing"
	"time"

	resourceapply "k8s.io/client-go/applyconfigurations/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const testDriver, testNode, testBoot = claimtest.Driver, claimtest.NodeName, claimtest.BootID

type claimOption = claimtest.ClaimOption

// These short names keep a claim on one line of a test table.
var (
	newClaim   = claimtest.NewClaim
	forPod     = claimtest.ForPod
	withConfig = claimtest.WithConfig
	alsoFor    = claimtest.AlsoFor
	withClass  = claimtest.WithClass
	withResult = claimtest.WithResult
	fromClass  = claimtest.FromClass
	fromClaim  = claimtest.FromClaim
	with       = claimtest.With
	podWith    = claimtest.PodWith
)

// fixture is a Manager on a fake node.
type fixture struct {
	*Manager
	*claimtest.Node
}

func newFixture(t testing.TB, devices ...string) *fixture {
	t.Helper()
	return fixtureOn(claimtest.NewNode(t, devices...))
}

func fixtureOn(node *claimtest.Node) *fixture {
	log := slog.New(slog.DiscardHandler)
	exec, checker := node.NewComponents(log)
	checker.HolderTimeout = time.Millisecond
	return &fixture{Node: node, Manager: New(claimtest.Complete(node, Params{
		Logger: log, Executor: exec, Admission: checker, Metrics: NewMetrics(),
		Sandboxes: node.Host, SandboxesOf: node.Host.SandboxesOf, Events: node.Host,
		Restorer: NewRestorer(claimtest.Complete(node, RestorerParams{
			Executor: exec, Journal: node.EmptyJournal(),
		})),
		MayUse: func(types.Sandbox, string) bool { return true },
	}))}
}

// statusClient adapts the fake API server to the status writer.
type statusClient struct{ *claimtest.API }

func (c statusClient) ApplyClaimStatus(ctx context.Context, config *resourceapply.ResourceClaimApplyConfiguration, owner claimstatus.Owner) error {
	return c.Apply(ctx, config, owner.Driver, owner.Node)
}

// writerFixture is a node that writes the status of its claims to a fake API server.
type writerFixture struct {
	*fixture
	api *claimtest.API
}

func newWriterFixture(t testing.TB, api *claimtest.API, devices ...string) *writerFixture {
	f := newFixture(t, devices...)
	f.Dependencies.StatusWriter = claimstatus.NewWriter(claimtest.Complete(f.Node, claimstatus.WriterParams{
		Logger: f.Logger, DB: f.DB, Allocations: f.Allocations, Client: statusClient{api},
		Background: statusClient{api}, Cache: claimstatus.NewCache(),
		DriverName: testDriver, NodeName: testNode, BootID: testBoot,
	}))
	return &writerFixture{f, api}
}
