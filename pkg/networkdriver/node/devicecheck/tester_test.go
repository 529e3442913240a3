// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicecheck

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/conformance"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

const hostIndex = 7

// card is the manager and the node of VFs that accept every feature. It reports each step that changes a VF.
type card struct {
	device.ManagerDefaults
	step func(step, vf string) error
}

func (*card) Type() types.DeviceManagerType                   { return types.DeviceManagerTypeSRIOV }
func (*card) Run(context.Context, func(types.Snapshot)) error { return nil }
func (*card) Close() error                                    { return nil }
func (c *card) Detach(_ context.Context, d device.Extended) error {
	return c.step("detach", d.Info().Name)
}

func (c *card) Attach(_ context.Context, d device.Extended, _ types.DeviceConfig) error {
	return c.step("attach", d.Info().Name)
}

func (*card) Overhears(context.Context, device.Extended, device.Extended) (bool, error) {
	return false, nil
}

func (*card) Hears(context.Context, device.Extended, device.Extended) (bool, error) {
	return false, nil
}
func (*card) Send(context.Context, device.Extended, device.Extended) error { return nil }

func (*card) State(context.Context, device.Extended) (conformance.State, error) {
	return conformance.State{}, nil
}

func (c *card) Decode(data []byte, _ device.Store) (types.Device, error) {
	name, err := strconv.Unquote(string(data))
	if err != nil {
		return nil, err
	}
	return c.vf(name), nil
}

func (c *card) RestoreDevice(data []byte) (types.Device, error) {
	return c.Decode(data, device.ClaimStatus)
}

// vf is a VF of the PF that the first letter of its name stands for.
type vf struct {
	devicetest.FakeDevice
	card *card
	name string
}

func (c *card) vf(name string) *vf {
	return &vf{card: c, name: name, FakeDevice: devicetest.FakeDevice{ID: nic.PCI(name), Description: device.Info{
		Traits: device.Traits{
			Manager: c.Type(), Rebindable: true, Parameters: device.InterfaceParameters("driver", "rdma", "vlan"),
		},
		Name: name, KernelIfName: name, RDMAName: name, VF: device.VF{PFName: name[:1]},
	}}}
}

func (v *vf) Remember(context.Context, types.DeviceConfig) (types.Device, error) { return v, nil }
func (v *vf) Merge(types.Device) types.Device                                    { return v }

func (v *vf) Setup(context.Context, types.DeviceConfig) (types.Device, error) {
	return v, v.card.step("prepare", v.name)
}

func (v *vf) Rebind(_ context.Context, opts device.RebindOptions) error {
	return errors.Join(opts.Checkpoint(v), v.card.step("rebind", v.name))
}

func (v *vf) Free(context.Context, types.DeviceConfig) error {
	return v.card.step("release", v.name)
}

// rig is a tester with real admission, a real executor and a real journal.
type rig struct {
	*Tester
	t           *testing.T
	node        *claimtest.Node
	card        *card
	journal     *journal.Journal
	unpublished []string
	// stop stops the agent, and stopped is closed when it has stopped.
	stop    func()
	stopped chan struct{}
}

// run runs a test on a node whose VFs a1 to a5 and b1 are in one pool, except that a4 is in another and a5 in none. a3
// is in use, and b2 is unhealthy.
func run(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		r := &rig{
			t: t, node: claimtest.NewNode(t), card: &card{step: func(string, string) error { return nil }},
			journal: claimtest.NewJournal(t, t.TempDir(), claimtest.Driver), stopped: make(chan struct{}),
		}
		faults := r.node.Faults
		txn := r.node.DB.WriteTxn(r.node.Devices, faults)
		for _, name := range []string{"a1", "a2", "a3", "a4", "a5", "b1", "b2"} {
			row := &tables.DRADevice{Name: name, Manager: r.card.Type(), Dev: r.card.vf(name)}
			_, _, err := r.node.Devices.Insert(txn, row)
			require.NoError(t, err)
		}
		_, _, err := faults.Insert(txn, &tables.DeviceHealth{
			Device: "b2", Faults: []tables.DeviceFault{{Fault: types.Fault{Message: "no carrier"}}},
		})
		require.NoError(t, err)
		txn.Commit()
		r.node.Networks.Pools = map[string]string{"a4": "other", "a5": ""}
		r.node.Insert(claimtest.PreparedRow("a3"))
		exec, admission := r.node.NewComponents(log)
		r.Tester = New(Params{
			Logger: log, DB: r.node.DB, Devices: r.node.Devices, Faults: faults, Managers: []device.Manager{r.card},
			Admission: admission, Executor: exec, Journal: r.journal,
			HostIndex: func(context.Context, types.Device) (int, error) { return hostIndex, nil },
			OpenNode:  func() (OpenedNode, error) { return r.card, nil },
			Unpublish: func(names []string) { r.unpublished = names },
		})
		ctx, stop := context.WithCancel(t.Context())
		r.stop = stop
		go func() { _ = r.Run(ctx); close(r.stopped) }()
		test(t, r)
		require.Empty(t, r.unpublished)
	})
}

func (r *rig) check(name string) (checkreport.DeviceReport, error) {
	return r.Test(r.t.Context(), checkreport.DeviceRequest{Device: name, VLAN: 9})
}

// admit returns why a claim cannot get the device.
func (r *rig) admit(name string) error {
	request, err := r.Admission.Admit(r.t.Context(), claimtest.NewClaim("c", claimtest.With("net", name)), nil)
	if err == nil {
		request.Done()
	}
	return err
}

type noClaims struct{}

func (noClaims) GetClaim(_ context.Context, _, name string) (*resourceapi.ResourceClaim, error) {
	return nil, apierrors.NewNotFound(resourceapi.Resource("resourceclaims"), name)
}

// afterCrash returns the prepared devices of an agent that starts with a copy of the journal.
func (r *rig) afterCrash() *claimtest.Node {
	dir := r.t.TempDir()
	node := claimtest.NewNode(r.t)
	require.NoError(r.t, os.CopyFS(dir, os.DirFS(r.journal.Dir)))
	exec, _ := node.NewComponents(r.Logger)
	require.NoError(r.t, allocation.NewRestorer(claimtest.Complete(node, allocation.RestorerParams{
		Logger: r.Logger, Executor: exec, Claims: noClaims{}, Managers: r.Managers, DriverName: claimtest.Driver,
		Journal: claimtest.NewJournal(r.t, dir, claimtest.Driver), NodeName: claimtest.NodeName, BootID: claimtest.BootID,
	})).Restore(r.t.Context(), nil))
	return node
}

func TestEveryStepIsProtected(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		var steps []string
		r.card.step = func(step, name string) error {
			steps = append(steps, step+" "+name)
			require.Equal(t, []string{"a1", "a2"}, r.unpublished)
			require.Contains(t, problem.Confidential(r.admit("a1")), "claim kube-system/cilium-dbg-check")
			require.Error(t, r.admit("a2"))
			row := r.afterCrash().Row(name)
			require.True(t, row.State.Releasing(), "the next agent releases the device")
			if step == "rebind" {
				require.Equal(t, hostIndex, row.IndexBeforeRebind, "the next agent completes the rebind")
			}
			return nil
		}
		report, err := r.check("a1")
		require.NoError(t, err)
		require.Equal(t, "a2", report.Peer)
		require.Greater(t, len(report.Results), 10)
		for _, result := range report.Results {
			require.Equal(t, checkreport.Works, result.Outcome, "%s: %s", result.Feature, result.Reason)
		}
		require.Subset(t, steps, []string{"rebind a1", "attach a2"})
		require.Empty(t, r.journal.Entries())
		require.Len(t, r.node.Rows(), 1)
		require.NoError(t, errors.Join(r.admit("a1"), r.admit("a2")))
	})
}

func TestRefusals(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.card.step = func(step, name string) error { t.Errorf("%s %s", step, name); return nil }
		request, err := r.Admission.Admit(t.Context(), claimtest.NewClaim("early", claimtest.With("net", "a1")), nil)
		require.NoError(t, err)
		defer request.Done()
		for name, want := range map[string]string{
			"a1": "is being prepared for claim default/early", "a3": "is in use by pod default/p", "a5": "is in no pool",
			"b2": "is unhealthy, so every feature would fail: no carrier", "../x": "no usable device", "": "no usable device",
		} {
			for range 2 { // A refusal leaves no reservation.
				_, err := r.check(name)
				require.ErrorContains(t, err, want)
			}
		}
		_, err = r.Test(t.Context(), checkreport.DeviceRequest{Device: "a2", VLAN: 4095})
		require.EqualError(t, err, "vlan: 4095 is not in 1..4094")
	})
}

func TestWithoutPeerAndRebind(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.NoRebind = true
		r.card.step = func(step, name string) error {
			require.Equal(t, "b1", name)
			require.NotEqual(t, "rebind", step)
			return nil
		}
		report, err := r.check("b1")
		require.NoError(t, err)
		require.Empty(t, report.Peer)
		require.False(t, report.Failed())
		require.Equal(t, checkreport.Refused, report.Results[slices.IndexFunc(report.Results,
			func(r checkreport.Result) bool { return r.Feature == "rebind" })].Outcome)
	})
}

func TestFailedReleaseIsLeftToTheAgent(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.card.step = func(step, name string) error {
			if step == "release" && name == "a2" {
				return errors.New("the PF is busy")
			}
			return nil
		}
		report, err := r.check("a1")
		require.NoError(t, err)
		require.False(t, report.Restored())
		require.True(t, r.node.Row("a2").State.Releasing())
		require.Len(t, r.journal.Entries(), 1)
		require.ErrorContains(t, r.admit("a2"), "is still held")
		require.NoError(t, r.admit("a1"))
	})
}

func TestInterruption(t *testing.T) {
	for _, by := range []string{"client", "agent"} {
		t.Run(by, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				proceed := make(chan struct{})
				result := make(chan error)
				r.card.step = func(string, string) error { <-proceed; return nil }
				ctx, disconnect := context.WithCancel(t.Context())
				defer disconnect()
				go func() {
					_, err := r.Test(ctx, checkreport.DeviceRequest{Device: "a1", VLAN: 9})
					result <- err
				}()
				synctest.Wait()
				_, err := r.check("b1")
				require.ErrorContains(t, err, "another check is running")

				map[string]func(){"client": disconnect, "agent": r.stop}[by]()
				synctest.Wait()
				select {
				case <-r.stopped:
					t.Error("the agent has stopped before the device was restored")
				default:
				}
				close(proceed)
				require.ErrorContains(t, <-result, "the check was interrupted, and the device is restored")
				require.Empty(t, r.journal.Entries())
			})
		})
	}
}
