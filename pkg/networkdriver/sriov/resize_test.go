// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"net/netip"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

func resizeTo(count int32) *v2alpha1.SRIOVDeviceManagerConfig {
	return sriovConfig(v2alpha1.SRIOVDeviceConfig{IfName: pfName, VfCount: count, Resize: v2alpha1.ResizeWhenFree})
}

func TestResizeWhenFree(t *testing.T) {
	for _, card := range cardmodel.All() {
		t.Run(card.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newModel(t, card, 4)
				cfg := types.DeviceConfig{}
				owners := m.manager.owners
				m.start(Params{Config: resizeTo(6), NodeIPs: knownNodeIPs, Owners: owners, Prepared: func(name string) bool {
					owner, _ := owners.Owner(nic.PCI(cardmodel.VFAddr(1)).Key())
					return owner != nil && name == "0000-03-01-1"
				}})
				held := m.claim(t, 1, cfg)
				allocated := m.vf(t, 2)
				snapshot, err := devicetest.From(m.vf(t, 3).Remember(t.Context(), cfg))
				require.NoError(t, err)
				before := m.LinkOf(1)

				r := run(t, m.manager)
				after(2 * hangLimit)
				s := r.last()
				require.Empty(t, s.Problems)
				require.Equal(t, v2alpha1.PFWaiting, s.PFs[0].State)
				require.Contains(t, s.PFs[0].Message, "changing 4 VFs to 6 waits for 1 in use (VF 1: ")
				require.Len(t, s.Devices, 1, "only the prepared VF stays published")
				require.Len(t, s.Skipped, 3)
				require.Empty(t, s.Skipped[0].Cause, "a cause would publish the VF with a taint")
				require.Equal(t, before, m.LinkOf(1))

				_, err = allocated.Remember(t.Context(), cfg)
				require.ErrorContains(t, err, "are recreated as soon as none is in use")
				_, err = snapshot.Setup(t.Context(), cfg)
				require.ErrorContains(t, err, "are recreated as soon as none is in use")
				_, err = held.Setup(t.Context(), cfg)
				require.NoError(t, err, "the agent still repairs a prepared VF")

				require.NoError(t, m.release(t.Context(), held, cfg))
				after(3 * rescan.PollInterval)
				s = r.last()
				require.Equal(t, []v2alpha1.PFStatus{
					{Entry: "sriov.ifaces[0]", Name: pfName, VFs: 6, State: v2alpha1.PFConfigured},
				}, s.PFs)
				require.Len(t, s.Devices, 6)
				require.NoError(t, m.Send(t.Context(), m.claim(t, 5, cfg), cfg, m.claim(t, 1, cfg)))
			})
		})
	}
}

// resizing returns a manager that is to change the two VFs of the node to six, and its writes to sriov_numvfs.
// answer returns the number of VFs that a write leaves.
func resizing(node *tree, work *PFWork, answer func(string) (string, error)) (*Manager, chan string) {
	numVFs := filepath.Join(bus, pfAddr, "sriov_numvfs")
	writes := make(chan string, 100)
	node.write(numVFs, "2")
	m := node.manager(Params{Config: resizeTo(6), NodeIPs: knownNodeIPs, Work: work})
	m.provisioner.write = func(_, value string) error {
		writes <- value
		value, err := answer(value)
		if err == nil {
			node.write(numVFs, value)
		}
		return err
	}
	return m, writes
}

func accept(value string) (string, error) { return value, nil }

func (k *fakeKernel) RDMAUsers() (map[string]uint64, error) { return k.rdmaUsers, nil }

func TestResizeSparesOtherUsers(t *testing.T) {
	const vf, index = "0000:03:10.0", 3
	onVFIO := func(enable string) func(*tree) {
		return func(n *tree) {
			n.hideNetdev(vf, pfName+"v0")
			n.bind(vf, "vfio-pci")
			n.write(filepath.Join(bus, vf, "enable"), enable)
		}
	}
	withRDMA := func(onHost bool, users uint64) func(*tree) {
		return func(n *tree) {
			n.mkdir(filepath.Join(bus, vf, "infiniband_verbs/uverbs2"))
			n.write(filepath.Join(bus, vf, "infiniband_verbs/uverbs2/ibdev"), "mlx5_2")
			if onHost {
				n.mkdir(filepath.Join(bus, vf, "infiniband/mlx5_2"))
				n.kernel.rdmaUsers = map[string]uint64{"mlx5_0": 1, "mlx5_2": users}
			}
		}
	}
	for name, test := range map[string]struct {
		arrange func(*tree)
		state   v2alpha1.PFState
		message string
	}{
		"idle RDMA device":  {withRDMA(true, 0), v2alpha1.PFConfigured, ""},
		"open RDMA device":  {withRDMA(true, 1), v2alpha1.PFWaiting, "a program uses its RDMA device mlx5_2"},
		"moved RDMA device": {withRDMA(false, 0), v2alpha1.PFWaiting, "RDMA device mlx5_2 is not in the host's"},
		"idle on vfio-pci":  {onVFIO("0"), v2alpha1.PFConfigured, ""},
		"open on vfio-pci":  {onVFIO("1"), v2alpha1.PFWaiting, "a program uses it through vfio-pci"},
		"another namespace": {func(n *tree) { n.hideNetdev(vf, pfName+"v0") }, v2alpha1.PFWaiting, "not in the host's"},
		"another owner": {func(n *tree) {
			_, err := n.owners.Claim(nic.PCI(vf).Key(), nicowner.Owner{Program: "other", For: "a pod"})
			require.NoError(n.tb, err)
		}, v2alpha1.PFWaiting, "other has it for a pod"},
		"parent of a pod's link": {func(n *tree) { n.kernel.shared = map[int]string{index: "macvlan0 is on it"} },
			v2alpha1.PFWaiting, "macvlan0 is on it"},
		"the node's route on the PF": {func(n *tree) { n.kernel.routes = []int{n.indexOf(pfAddr)} },
			v2alpha1.PFFailed, "part of the node's own network"},
		"the node's route on a VF": {func(n *tree) { n.kernel.routes = []int{index} },
			v2alpha1.PFFailed, "the node uses VF 0: ens1f0v0 carries a default route"},
		"an address on a VF": {func(n *tree) {
			n.kernel.addressing = map[int]nic.Addressing{index: {Addresses: []nic.Address{{Local: netip.MustParseAddr("10.0.0.1")}}}}
		}, v2alpha1.PFFailed, "has the address 10.0.0.1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := newNode(t)
				test.arrange(node)
				m, writes := resizing(node, nil, accept)
				r := run(t, m)
				after(withdrawDelay - time.Millisecond)
				require.Empty(t, writes, "the scheduler gets time to notice")
				after(time.Minute)
				s := r.last()
				require.Equal(t, test.state, s.PFs[0].State)
				require.Contains(t, s.PFs[0].Message, test.message)
				require.Equal(t, test.state == v2alpha1.PFConfigured, len(writes) > 0)
				require.Equal(t, test.state == v2alpha1.PFWaiting, len(s.Devices) == 0, "only a pending resize unpublishes VFs")
			})
		})
	}
}

// A resize that the kernel does not carry out is tried once, and leaves VFs in service.
func TestResizeFails(t *testing.T) {
	for name, test := range map[string]struct {
		six     string
		err     error
		writes  []string
		message string
	}{
		"refused": {"", unix.ENOMEM, []string{"0", "6", "2"}, "it has 2 VFs again"},
		"fewer":   {"5", nil, []string{"0", "6"}, "its driver created 5"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, writes := resizing(newNode(t), nil, func(value string) (string, error) {
					if value == "6" {
						return test.six, test.err
					}
					return value, nil
				})
				r := run(t, m)
				after(4 * retryInterval)
				require.Len(t, writes, len(test.writes))
				for _, want := range test.writes {
					require.Equal(t, want, <-writes)
				}
				require.Len(t, r.last().Devices, 2)
				require.Equal(t, "sriov.ifaces[0].resize", r.last().Problems[0].Field)
				require.Contains(t, r.last().Problems[0].Message, test.message)
			})
		})
	}
}

func TestResizeCanceled(t *testing.T) {
	for name, config := range map[string]*v2alpha1.SRIOVDeviceManagerConfig{
		"entry removed": sriovConfig(), "number restored": resizeTo(2),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := newNode(t)
				work := NewPFWork()
				m, writes := resizing(node, work, accept)
				provision(t, m)
				devices, _ := node.scan(m)
				require.Empty(t, devices)

				r := run(t, node.manager(Params{Config: config, NodeIPs: knownNodeIPs, Work: work}))
				after(time.Second)
				require.Len(t, r.last().Devices, 2)
				require.Empty(t, writes)
			})
		})
	}
}
