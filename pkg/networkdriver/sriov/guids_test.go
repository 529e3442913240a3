// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

func (*fakeKernel) VFGUIDs(int) (map[int]uint64, error) { return nil, unix.EOPNOTSUPP }
func (*fakeKernel) SetVFGUID(int, int, uint64) error    { return unix.EOPNOTSUPP }

func TestGUIDs(t *testing.T) {
	card := cardmodel.MLX5InfiniBand()
	card.NoGUIDs = true
	onCard(t, card, func(t *testing.T, m *model) {
		reservations := 0
		refusal := errors.New("the range is full")
		params := Params{
			Owners: m.manager.owners,
			Config: &v2alpha1.SRIOVDeviceManagerConfig{
				Ifaces:    []v2alpha1.SRIOVDeviceConfig{{IfName: cardmodel.PFName}},
				GUIDRange: &v2alpha1.GUIDRange{From: "0200000000000000", To: "020000000000ffff"},
			},
			ReserveGUIDs: func(context.Context, v2alpha1.GUIDRange, string, int) (uint64, error) {
				reservations++
				return 0x0200000000000700, refusal
			},
		}
		state := &pfState{}
		apply := func() string {
			p := m.manager.provisioner
			return p.apply(t.Context(), state, p.targets()[0]).found[0].message
		}
		guids := func() (all []string) {
			for vf := range 3 {
				all = append(all, m.manager.sysfs.rdmaAttribute(cardmodel.VFAddr(vf), "node_guid"))
			}
			return all
		}
		require.NoError(t, m.SetGUID(1, 0x1122334455667788)) // an administrator's choice
		m.rebindVF(t, 1)
		untouched := m.LinkOf(1).Index

		m.start(params)
		for range 2 {
			require.Contains(t, apply(), "the range is full")
		}
		require.Equal(t, 1, reservations, "a failure must not be repeated at every scan")
		s, err := m.manager.scan()
		require.NoError(t, err)
		require.Contains(t, fmt.Sprint(s.Skipped), "it has no InfiniBand GUID")

		// The agent exits between unbinding and binding the first VF.
		refusal = nil
		time.Sleep(retryInterval)
		m.manager.sysfs.write = func(path, value string) error {
			if filepath.Base(path) == "bind" {
				return unix.EINTR
			}
			return m.WriteAttribute(path, value)
		}
		require.Contains(t, apply(), "VF 0: bind the driver")
		m.start(params)
		state = &pfState{}
		require.Empty(t, apply())
		require.Equal(t, []string{"0200:0000:0000:0700", "1122:3344:5566:7788", "0200:0000:0000:0702"}, guids())
		require.Equal(t, untouched, m.LinkOf(1).Index)
		require.Zero(t, m.Entry(2).LinkState)
		m.claim(t, 2, types.DeviceConfig{RDMA: true})
		require.NoError(t, m.CheckRDMACM(2, m.pod.Path))

		reservations = 0
		require.NoError(t, m.WriteAttribute("unbind", cardmodel.VFAddr(0)))
		require.Empty(t, apply())
		require.Empty(t, guids()[0], "a VF that an administrator has unbound must stay so")
		require.Zero(t, reservations)
	})
}
