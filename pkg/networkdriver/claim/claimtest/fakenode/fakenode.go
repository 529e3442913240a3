// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package fakenode is a node on which every operation succeeds and changes nothing. A test embeds [Node] to implement
// only the methods that it is about, and gets its other dependencies from [Complete]. The package does not import
// executor, so that the executor's internal tests can use it.
package fakenode

import (
	"context"
	"net/netip"
	"reflect"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type row = *tables.DRAAllocation

// Complete fills the nil fields of a struct of dependencies. A function returns zero values, a slice is empty, and an
// interface gets the fake that implements it. An optional field, and an interface that no fake implements, stay nil.
func Complete[Dependencies any](deps Dependencies) Dependencies {
	fakes := []any{Node{}, interfaces{}, leases{}, drops{}, rdmaFiles{}, cluster{}}
	for declared, field := range reflect.ValueOf(&deps).Elem().Fields() {
		switch t := field.Type(); {
		case declared.Tag.Get("optional") == "true":
		case t.Kind() == reflect.Func && field.IsNil():
			field.Set(reflect.MakeFunc(t, func([]reflect.Value) (results []reflect.Value) {
				for result := range t.Outs() {
					results = append(results, reflect.Zero(result))
				}
				return results
			}))
		case t.Kind() == reflect.Slice && field.IsNil():
			field.Set(reflect.MakeSlice(t, 0, 0))
		case t.Kind() == reflect.Interface:
			for _, fake := range fakes {
				if field.IsNil() && reflect.TypeOf(fake).Implements(t) {
					field.Set(reflect.ValueOf(fake))
				}
			}
		}
	}
	return deps
}

// OwnPool stands for the function Governing on a node whose pools have not changed.
func OwnPool(r row) string { return r.Pool }

// Node implements the gates, the events and an IPAM without subnets. Of the executor's Links and Devices, it has the
// methods that most fakes do not need to implement.
type Node struct{}

func (Node) HostIndex(context.Context, types.Device) (int, error)       { return 1, nil }
func (Node) RemoveRules(string, types.Device, types.DeviceConfig) error { return nil }
func (Node) Announce(*types.Attachment, types.DeviceConfig)             {}
func (Node) CheckNetNS(string) error                                    { return nil }
func (Node) HoldNetNS(netns string) (string, func())                    { return netns, func() {} }

func (Node) Validate(types.Device, types.DeviceConfig) error                         { return nil }
func (Node) FollowPods() (stop func())                                               { return func() {} }
func (Node) RestoreLoss(types.Prepared) types.Loss                                   { return types.Loss{} }
func (Node) LeaveVLAN(context.Context, string, row) error                            { return nil }
func (Node) Rebind(_ context.Context, r row, _ func(row, string) error) (row, error) { return r, nil }

func (Node) OpenGate(cdi.Gate) error                          { return nil }
func (Node) CloseGate(kubetypes.UID)                          {}
func (Node) WasOpened(kubetypes.UID, string) bool             { return false }
func (Node) CloseOtherGates([]kubetypes.UID)                  {}
func (Node) ReadMarkers(environment, _ []string) []cdi.Marker { return cdi.MarkersIn(environment) }
func (Node) OpenEarly(cdi.Gate) error                         { return nil }
func (Node) WaitingHook(kubetypes.UID) *specs.Hook            { return &specs.Hook{} }

func (Node) Warn(types.Sandbox, string, string)                                                    {}
func (Node) WarnClaim(tables.ClaimRef, resourceapi.ResourceClaimConsumerReference, string, string) {}

func (Node) Allocate(_ context.Context, r row, _ func(row) error) (row, error) { return r, nil }
func (Node) Release(context.Context, row)                                      {}
func (Node) ReleaseRetained(kubetypes.UID)                                     {}

// The remaining fakes are separate types, because their methods have the same names with different signatures.

type interfaces struct{}

func (interfaces) RemoveAddress(*types.Attachment, netip.Prefix) error                   { return nil }
func (interfaces) RemoveFormerRoutes(_ *types.Attachment, _, _ types.DeviceConfig) error { return nil }
func (interfaces) ApplyLease(*types.Attachment, types.DeviceConfig) error                { return nil }
func (interfaces) SteerBond(_, _ []*types.Attachment) (bool, error)                      { return false, nil }
func (interfaces) InTemporaryNetNS(_ string, use func(string) error) error               { return use("/temporary") }
func (interfaces) Report(context.Context, row) (_ tables.ProbeResult, final bool) {
	return tables.ProbeResult{}, true
}

type drops struct{}

func (drops) Resume(podinterface.Interface) {}
func (drops) End(podinterface.Interface)    {}

type leases struct{}

func (leases) Successor(context.Context, row) (*types.Lease, error)         { return nil, nil }
func (leases) Adopt(context.Context, row, func(*types.Network) error) error { return nil }
func (leases) Release(context.Context, row) error                           { return nil }
func (leases) AwaitCarrier(context.Context, *types.Attachment) error        { return nil }

type rdmaFiles struct{}

func (rdmaFiles) Hold(row, string, types.Exposure) error { return nil }
func (rdmaFiles) Check(row) error                        { return nil }

func (interfaces) AddServiceAddresses(*types.Attachment, []netip.Prefix) error { return nil }
