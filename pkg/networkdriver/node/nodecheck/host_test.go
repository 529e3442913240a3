// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodecheck

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

type fakeKernel struct{ release, rdmaMode, eswitch string }

func (k *fakeKernel) Release() string               { return k.release }
func (k *fakeKernel) RDMAMode() (string, error)     { return k.rdmaMode, nil }
func (k *fakeKernel) Firmware(ifName string) string { return "of " + ifName }
func (k *fakeKernel) EswitchMode(string) string     { return k.eswitch }

// testHost is a node without problems that has one card.
type testHost struct {
	Host
	*fakeKernel
	t *testing.T
}

const carrier = "net/" + cardmodel.PFName + "/carrier"

func newHost(t *testing.T, card cardmodel.Card) *testHost {
	k := &fakeKernel{release: "5.14.0-427.el9.x86_64", rdmaMode: rdma.ModeExclusive}
	h := &testHost{Host{Sysfs: cardmodel.NewNode(t, card, 2).Sysfs, Kernel: k}, k, t}
	h.write(carrier, "1")
	return h
}

func (h *testHost) write(name, value string) {
	require.NoError(h.t, os.WriteFile(h.path(cardmodel.PFAddr, name), []byte(value+"\n"), 0o600))
}

func (h *testHost) remove(addr, pattern string) {
	for _, path := range h.glob(addr, pattern) {
		require.NoError(h.t, os.RemoveAll(path))
	}
}

func TestCards(t *testing.T) {
	for _, card := range cardmodel.All() {
		t.Run(card.Name, func(t *testing.T) {
			h := newHost(t, card)
			mode := "legacy"
			if card.Switchdev {
				h.eswitch = "switchdev"
				mode = "switchdev"
			} else if card.InfiniBand {
				mode = "infiniband"
			}
			require.Equal(t, checkreport.Report{Kernel: h.release, IOMMU: "on", RDMAMode: rdma.ModeExclusive, PFs: []checkreport.PF{{
				Address: cardmodel.PFAddr, Interface: cardmodel.PFName, Driver: card.PFDriver,
				ID:       card.Vendor[2:] + ":" + card.VFDeviceID[2:], // A model gives all its functions one ID.
				Firmware: "of " + cardmodel.PFName, Mode: mode, Link: linkUp, VFs: 2, MaxVFs: 128,
			}}}, h.Check())
		})
	}
}

func TestFindings(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*testHost)
		// fix is part of the only finding. It is empty if there is none.
		fix string
	}{
		"old kernel":  {func(h *testHost) { h.release = "5.4.0-150-generic" }, "upgrade to 5.14"},
		"no IOMMU":    {func(h *testHost) { h.remove("*", "iommu_group") }, "intel_iommu=on"},
		"no SR-IOV":   {func(h *testHost) { h.write("sriov_totalvfs", "0") }, "enable SR-IOV"},
		"no driver":   {func(h *testHost) { h.remove(cardmodel.PFAddr, "driver") }, "load its kernel module"},
		"PF down":     {func(h *testHost) { h.remove(cardmodel.PFAddr, carrier) }, "ip link set ens1f0 up"},
		"no carrier":  {func(h *testHost) { h.write(carrier, "0") }, "check the cable"},
		"unused port": {func(h *testHost) { h.write(carrier, "0"); h.remove(cardmodel.PFAddr, "virtfn*") }, ""},
		"autoprobe":   {func(h *testHost) { h.write("sriov_drivers_autoprobe", "0") }, "write 1 to"},
		"no vfio-pci": {func(h *testHost) { h.remove("../drivers", "vfio-pci") }, "modprobe vfio-pci"},
		"no verbs":    {func(h *testHost) { h.remove(cardmodel.PFAddr, "infiniband_verbs") }, "modprobe ib_uverbs"},
		"shared RDMA": {func(h *testHost) { h.rdmaMode = rdma.ModeShared }, "netns_mode=0"},
		"allowed": {func(h *testHost) {
			h.rdmaMode = rdma.ModeShared
			h.SharedRDMA = true
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, cardmodel.MLX5())
			tt.change(h)
			r := h.Check()
			require.Equal(t, name == "old kernel", r.Failed())
			if tt.fix == "" {
				require.Empty(t, r.Findings)
				return
			}
			require.Len(t, r.Findings, 1)
			require.Contains(t, r.Findings[0].Message, tt.fix)
		})
	}
}

func TestWithoutSysfs(t *testing.T) {
	r := Host{Sysfs: filepath.Join(t.TempDir(), "none"), Kernel: &fakeKernel{}}.Check()
	require.Contains(t, r.Findings[0].Message, "mount the host's /sys/bus/pci")
}
