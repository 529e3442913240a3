// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimtest

import (
	"context"
	"errors"
	"log/slog"
	"reflect"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Complete fills the nil fields of a component's dependencies. Each gets the first value that fits its type: one of the
// given fakes, a part of the node, or else what [fakenode.Complete] gives it.
func Complete[Params any](n *Node, params Params, fakes ...any) Params {
	fakes = append(fakes, slog.New(slog.DiscardHandler), n.DB, n.Devices, n.Allocations, n.Faults, n.Host, n.Networks,
		&pools.Reservations{}, withoutAPI{})
	for _, field := range reflect.ValueOf(&params).Elem().Fields() {
		for _, fake := range fakes {
			if reflect.TypeOf(fake).AssignableTo(field.Type()) && field.IsZero() {
				field.Set(reflect.ValueOf(fake))
			}
		}
	}
	return fakenode.Complete(params)
}

// EmptyJournal returns a journal without entries, for a restorer that has nothing to restore.
func (n *Node) EmptyJournal() *journal.Journal { return NewJournal(n.T, n.T.TempDir(), Driver) }

// withoutAPI stands for the client and the status writer of a test that has no API server.
type withoutAPI struct{}

func (withoutAPI) Preparing(*resourceapi.ResourceClaim) {}
func (withoutAPI) Unpreparing(kubetypes.UID)            {}
func (withoutAPI) Withdraw(tables.ClaimRef)             {}
func (withoutAPI) NotPrepared(tables.ClaimRef, string)  {}

func (withoutAPI) Observe(*resourceapi.ResourceClaim, []*tables.DRAAllocation) {}

func (withoutAPI) GetClaim(context.Context, string, string) (*resourceapi.ResourceClaim, error) {
	return nil, errors.New("the test has no API server")
}
