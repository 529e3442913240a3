// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package allocation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	resourceapply "k8s.io/client-go/applyconfigurations/resource/v1"

	"github.com/cilium/networkdriver/internal/agent/claimstatus"
	"github.com/cilium/networkdriver/internal/agent/dra/pools"
)

var claimsResource = schema.GroupResource{Group: "resource.k8s.io", Resource: "resourceclaims"}

// fakeAPI is an API server that holds claims and counts what is written to them.
type fakeAPI struct {
	mu     sync.Mutex // guards the fields below
	claims map[string]*resourceapi.ResourceClaim
	writes int
	reads  int
	fail   func(call, name string) error
	block  chan struct{}
}

func newFakeAPI(claims ...*resourceapi.ResourceClaim) *fakeAPI {
	a := &fakeAPI{claims: map[string]*resourceapi.ResourceClaim{}}
	for _, c := range claims {
		a.claims[c.Namespace+"/"+c.Name] = c
	}
	return a
}

// writerFixture is a node that writes the status of its claims to a fake API server.
type writerFixture struct {
	*fixture
	api *fakeAPI
}

func newWriterFixture(t testing.TB, api *fakeAPI, devices ...string) *writerFixture {
	f := newFixture(t, devices...)
	f.node.StatusWriter = claimstatus.NewWriter(claimstatus.WriterParams{
		Logger: f.Logger, DB: f.db, Allocations: f.allocations, Client: api,
		DriverName: testDriver, NodeName: testNode, BootID: testBoot,
	})
	return &writerFixture{f, api}
}

func (a *fakeAPI) GetClaim(_ context.Context, namespace, name string) (*resourceapi.ResourceClaim, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reads++
	if a.fail != nil {
		if err := a.fail("get", name); err != nil {
			return nil, err
		}
	}
	claim := a.claims[namespace+"/"+name]
	if claim == nil {
		return nil, apierrors.NewNotFound(claimsResource, name)
	}
	return claim.DeepCopy(), nil
}

func (a *fakeAPI) ApplyClaimStatus(ctx context.Context, config *resourceapply.ResourceClaimApplyConfiguration, owner claimstatus.Owner) error {
	a.mu.Lock()
	block := a.block
	a.mu.Unlock()
	if block != nil {
		select {
		case <-block:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.writes++
	if a.fail != nil {
		if err := a.fail("apply", *config.Name); err != nil {
			return err
		}
	}
	claim := a.claims[*config.Namespace+"/"+*config.Name]
	switch {
	case owner.Driver != testDriver:
		return fmt.Errorf("driver %q", owner.Driver)
	case claim == nil:
		return apierrors.NewNotFound(claimsResource, *config.Name)
	case claim.UID != *config.UID:
		return apierrors.NewConflict(claimsResource, *config.Name, errors.New("uid mismatch"))
	}
	raw, err := json.Marshal(config.Status)
	if err != nil {
		return err
	}
	var applied resourceapi.ResourceClaimStatus
	if err := json.Unmarshal(raw, &applied); err != nil {
		return err
	}
	owned := func(entry resourceapi.AllocatedDeviceStatus) bool {
		_, onNode := pools.Configured(owner.Node, entry.Pool)
		return entry.Driver == owner.Driver && onNode
	}
	claim.Status.Devices = append(slices.DeleteFunc(claim.Status.Devices, owned), applied.Devices...)
	return nil
}

func (a *fakeAPI) counts() (reads, writes int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.reads, a.writes
}
