// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimtest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	kubetypes "k8s.io/apimachinery/pkg/types"
	resourceapply "k8s.io/client-go/applyconfigurations/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// ClaimsResource names ResourceClaims in API errors.
var ClaimsResource = schema.GroupResource{Group: "resource.k8s.io", Resource: "resourceclaims"}

// API is an API server that holds claims and counts reads and writes.
type API struct {
	Mu     sync.Mutex                            // guards the fields below
	Claims map[string]*resourceapi.ResourceClaim // keyed by namespace/name
	Writes int
	Reads  int
	Fail   func(call, name string) error // call is "get" or "apply"
	Block  chan struct{}                 // if set, Apply waits until it is closed
}

// NewAPI returns an API server that holds the claims.
func NewAPI(claims ...*resourceapi.ResourceClaim) *API {
	a := &API{Claims: map[string]*resourceapi.ResourceClaim{}}
	for _, c := range claims {
		a.Claims[c.Namespace+"/"+c.Name] = c
	}
	return a
}

func (a *API) GetClaim(_ context.Context, namespace, name string) (*resourceapi.ResourceClaim, error) {
	a.Mu.Lock()
	defer a.Mu.Unlock()
	a.Reads++
	if a.Fail != nil {
		if err := a.Fail("get", name); err != nil {
			return nil, err
		}
	}
	claim := a.Claims[namespace+"/"+name]
	if claim == nil {
		return nil, apierrors.NewNotFound(ClaimsResource, name)
	}
	return claim.DeepCopy(), nil
}

// Apply replaces the status entries that the driver owns on the node, as server-side apply does.
func (a *API) Apply(ctx context.Context, config *resourceapply.ResourceClaimApplyConfiguration, driver, node string) error {
	a.Mu.Lock()
	block := a.Block
	a.Mu.Unlock()
	if block != nil {
		select {
		case <-block:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	a.Mu.Lock()
	defer a.Mu.Unlock()
	a.Writes++
	if a.Fail != nil {
		if err := a.Fail("apply", *config.Name); err != nil {
			return err
		}
	}
	claim := a.Claims[*config.Namespace+"/"+*config.Name]
	switch {
	case driver != Driver:
		return fmt.Errorf("driver %q", driver)
	case claim == nil:
		return apierrors.NewNotFound(ClaimsResource, *config.Name)
	case claim.UID != *config.UID:
		return apierrors.NewConflict(ClaimsResource, *config.Name, errors.New("uid mismatch"))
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
		_, onNode := pools.Configured(node, entry.Pool)
		return entry.Driver == driver && onNode
	}
	claim.Status.Devices = append(slices.DeleteFunc(claim.Status.Devices, owned), applied.Devices...)
	return nil
}

// Counts returns the numbers of reads and writes.
func (a *API) Counts() (reads, writes int) {
	a.Mu.Lock()
	defer a.Mu.Unlock()
	return a.Reads, a.Writes
}

// SetFail sets Fail while other goroutines use the server.
func (a *API) SetFail(fail func(call, name string) error) {
	a.Mu.Lock()
	defer a.Mu.Unlock()
	a.Fail = fail
}

// Devices returns the status entries of a claim in the namespace "default".
func (a *API) Devices(claim string) []resourceapi.AllocatedDeviceStatus {
	a.Mu.Lock()
	defer a.Mu.Unlock()
	return a.Claims["default/"+claim].DeepCopy().Status.Devices
}

// Status is an [executor.StatusWriter] that records its calls.
type Status struct {
	mu        sync.Mutex                 // guards the fields below
	Applied   map[kubetypes.UID][]string // device names by claim
	Withdrawn []tables.ClaimRef
	Fail      error
	OnApply   func()
}

func (s *Status) Apply(_ context.Context, claim tables.ClaimRef, rows []*tables.DRAAllocation) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.OnApply != nil {
		s.OnApply()
	}
	if s.Fail != nil {
		return s.Fail
	}
	var names []string
	for _, row := range rows {
		names = append(names, row.DeviceName)
	}
	if s.Applied == nil {
		s.Applied = map[kubetypes.UID][]string{}
	}
	s.Applied[claim.UID] = names
	return nil
}

func (s *Status) Withdraw(claim tables.ClaimRef) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Withdrawn = append(s.Withdrawn, claim)
}

// TakeWithdrawn returns the claims whose status was removed, and clears the list.
func (s *Status) TakeWithdrawn() []tables.ClaimRef {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.Withdrawn
	s.Withdrawn = nil
	return w
}
