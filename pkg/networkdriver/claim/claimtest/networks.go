// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimtest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Networks fakes the networks, pools and DeviceClasses that admission reads. Every claim may join every network.
type Networks struct {
	// Pools maps a device to its pool. The default is "pool".
	Pools map[string]string
	// Rules maps a pool to the parameters that claims may set. The default allows all of them.
	Rules             map[string]string
	AllocateOnlyPools map[string]bool
	ByName            map[string]*types.Network
	// ClosedVLANs belong to networks that admit no namespace.
	ClosedVLANs []int
	// Classes and Resources map a DeviceClass to its parameters and to its extended resource.
	Classes   map[string][]string
	Resources map[string]string
	// Errors are returned by the next calls of GetClass and Resolve, one for each call.
	Errors []error

	// The fields below record calls.
	Queries    []ipam.Query
	Retained   []string
	ClassReads int
}

func (n *Networks) GetClass(_ context.Context, name string) (*resourceapi.DeviceClass, error) {
	n.ClassReads++
	if err := n.nextError(); err != nil {
		return nil, err
	}
	parameters, ok := n.Classes[name]
	if !ok {
		return nil, apierrors.NewNotFound(resourceapi.Resource("deviceclasses"), name)
	}
	class := &resourceapi.DeviceClass{ObjectMeta: metav1.ObjectMeta{Name: name}}
	if resource, ok := n.Resources[name]; ok {
		class.Spec.ExtendedResourceName = &resource
	}
	for _, raw := range parameters {
		class.Spec.Config = append(class.Spec.Config, resourceapi.DeviceClassConfiguration{DeviceConfiguration: Opaque(Driver, raw)})
	}
	return class, nil
}

func (n *Networks) nextError() error {
	if len(n.Errors) == 0 {
		return nil
	}
	err := n.Errors[0]
	n.Errors = n.Errors[1:]
	return err
}

func (n *Networks) Of(device *tables.DRADevice, rows iter.Seq[*tables.DRAAllocation]) string {
	for row := range rows {
		return row.Pool
	}
	if pool, ok := n.Pools[device.Name]; ok {
		return pool
	}
	return "pool"
}

func (n *Networks) ClaimParameters(pool string) (string, bool) {
	rule, ok := n.Rules[pool]
	if !ok {
		rule = v2alpha1.ClaimsAny
	}
	return rule, rule != ""
}

func (n *Networks) AllocateOnly(pool string) bool { return n.AllocateOnlyPools[pool] }

// CheckOwnership succeeds if the prepared device has every field that an Address object records.
func (n *Networks) CheckOwnership(_ context.Context, row *tables.DRAAllocation) error {
	for _, field := range []string{row.Config.Network, row.Pool, row.ClaimNamespace, row.ClaimName, string(row.ClaimUID), row.PodName,
		string(row.PodUID), row.Request, row.DeviceName} {
		if field == "" {
			return errors.New("the address belongs to another device")
		}
	}
	return nil
}

func (n *Networks) Retain(claim kubetypes.UID, device string) {
	n.Retained = append(n.Retained, string(claim)+" "+device)
}

func (n *Networks) Resolve(_ context.Context, queries []ipam.Query) ([]*types.Network, error) {
	n.Queries = append(n.Queries, queries...)
	if err := n.nextError(); err != nil {
		return nil, err
	}
	var found []*types.Network
	for _, q := range queries {
		if n.ByName[q.Network] == nil {
			return nil, fmt.Errorf("network %s: there is none", q.Network)
		}
		network := *n.ByName[q.Network]
		found = append(found, &network)
	}
	return found, nil
}

func (n *Networks) CheckVLANs(_ context.Context, _ string, queries []ipam.VLANQuery) error {
	for _, q := range queries {
		if i := slices.IndexFunc(n.ClosedVLANs, q.Gets); i >= 0 {
			return fmt.Errorf("VLAN %d is closed", n.ClosedVLANs[i])
		}
	}
	return nil
}
