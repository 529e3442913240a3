// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
)

func TestOnlyALostDeviceOfTheNetworkCounts(t *testing.T) {
	object := &address{}
	object.Spec.Namespace = "dns"
	object.Spec.Network = "lan"
	for device, counts := range map[pools.Reservation]bool{
		{InPod: true, Namespace: "dns", Network: "lan"}:     true,
		{InPod: true, Namespace: "dns"}:                     true,
		{InPod: true, Namespace: "dns", Network: "storage"}: false,
		{InPod: true, Namespace: "web", Network: "lan"}:     false,
		{Namespace: "dns", Network: "lan"}:                  false,
	} {
		k := &Keeper{}
		k.Reserved = func() (pools.Reserved, <-chan struct{}) { return pools.Reserved{"vf": device}, nil }
		require.Equal(t, counts, k.hasLostDevice(object), "%+v", device)
	}
}
