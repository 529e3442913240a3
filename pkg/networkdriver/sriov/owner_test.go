// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
)

// claim makes a program the owner.
func (t *tree) claim(key string, by nicowner.Owner) error {
	_, err := t.owners.Claim(key, by)
	return err
}

const vf0Key = "pci-0000:03:10.0"

// A VF that another program owns is left alone. The driver owns a prepared VF until it is released.
func TestOwnerOfVF(t *testing.T) {
	node := newNode(t)
	_, d, _ := discovered(t, node, Params{})
	cni := nicowner.Owner{Program: "amd-host-device", For: "interface net1 of container c1"}
	require.NoError(t, node.claim(vf0Key, cni))
	_, err := d.Setup(t.Context(), withVLAN(5))
	require.ErrorContains(t, err, "set up VF 0000:03:10.0: ")
	require.ErrorContains(t, err, "amd-host-device has it for interface net1 of container c1")
	require.Empty(t, node.kernel.changes)
	_, err = d.Remember(t.Context(), withVLAN(5))
	require.ErrorContains(t, err, "set up VF 0000:03:10.0: take NIC pci-0000:03:10.0 for cilium-agent: NIC pci-0000:03:10.0 is taken: amd-host-device has it")
	require.NoError(t, node.owners.Release(vf0Key, cni.Program))

	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	require.ErrorContains(t, node.claim(vf0Key, cni), "cilium-agent has it for a claim that has device 0000-03-10-0")
	require.NoError(t, release(t.Context(), dev, withVLAN(5)))
	require.NoError(t, node.claim(vf0Key, cni))
}

// A failure before the VF is prepared leaves it without an owner. A later failure keeps the driver as the owner.
func TestOwnerAfterFailedPrepare(t *testing.T) {
	node := newNode(t)
	_, d, _ := discovered(t, node, Params{})
	refuse := func(int, int, VFSettings) error { return unix.EPERM }
	node.kernel.setVLAN = refuse
	found, err := devicetest.From(d.Remember(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	for _, dev := range []device.Extended{d, found} {
		_, err := dev.Setup(t.Context(), withVLAN(5))
		require.ErrorIs(t, err, unix.EPERM)
		owner, err := node.owners.Owner(vf0Key)
		require.NoError(t, err)
		require.Nil(t, owner)
	}

	node.kernel.setVLAN = nil
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	node.kernel.setVLAN = refuse
	_, err = dev.Setup(t.Context(), withVLAN(6))
	require.ErrorIs(t, err, unix.EPERM)
	require.Error(t, release(t.Context(), dev, withVLAN(5)))
	owner, err := node.owners.Owner(vf0Key)
	require.NoError(t, err)
	require.NotNil(t, owner)
}
