// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

// shared is a device with two shares.
type shared struct{ *discoverytest.FakeDevice }

func (s shared) Info() device.Info {
	info := s.FakeDevice.Info()
	info.Shares = 2
	info.NewShare = func(string, string) device.Extended { return nil }
	return info
}

// A shared device is published with a capacity if the API server supports that. Otherwise each share is published as a
// device.
func TestAPIShares(t *testing.T) {
	for _, known := range []bool{true, false} {
		t.Run(fmt.Sprint("consumable capacity ", known), func(t *testing.T) {
			bin := []string{testenv.KubeBin(t)}
			if !known {
				dir := t.TempDir()
				script := fmt.Sprintf("#!/bin/sh\nexec %s/kube-apiserver \"$@\" --feature-gates=DRAConsumableCapacity=false\n", bin[0])
				require.NoError(t, os.WriteFile(filepath.Join(dir, "kube-apiserver"), []byte(script), 0o755))
				bin = []string{dir, bin[0]}
			}
			server, err := lab.StartControlPlane(t.Context(), lab.ControlPlaneOptions{Dir: t.TempDir(), Bin: bin})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, server.Stop()) })
			config, err := server.RESTConfig()
			require.NoError(t, err)
			client, err := kubernetes.NewForConfig(config)
			require.NoError(t, err)
			_, err = client.CoreV1().Nodes().Create(t.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: testNode}}, metav1.CreateOptions{})
			require.NoError(t, err)

			db := statedb.New()
			devices, err := tables.NewDeviceTable(db)
			require.NoError(t, err)
			allocations, err := tables.NewAllocationTable(db)
			require.NoError(t, err)
			txn := db.WriteTxn(devices)
			_, _, err = devices.Insert(txn, &tables.DRADevice{Name: "nic", Manager: types.DeviceManagerTypeMacvlan,
				Dev: shared{&discoverytest.FakeDevice{Name: "nic", Manager: types.DeviceManagerTypeMacvlan}}})
			require.NoError(t, err)
			txn.Commit()
			d := New(complete(t, Params{
				Logger: slog.New(slog.DiscardHandler), Config: Config{DriverName: testDriver, NodeName: testNode}, Client: client,
				Claims: fakeClaims{}, DB: db, Devices: devices, Allocations: allocations,
			}))
			d.SetPools(everything)
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error)
			go func() { done <- d.publisher.run(ctx) }()
			defer func() {
				cancel()
				require.ErrorIs(t, <-done, context.Canceled)
				d.writer.stop()
				state, _ := d.State()
				require.Nil(t, state.PublicationProblem)
			}()

			var found []resourceapi.ResourceSlice
			require.Eventually(t, func() bool {
				list, err := client.ResourceV1().ResourceSlices().List(t.Context(), metav1.ListOptions{})
				require.NoError(t, err)
				found = list.Items
				return len(found) > 0
			}, time.Minute, 20*time.Millisecond)
			require.Len(t, found, 1, "the probe slice is not stored")
			published := found[0].Spec.Devices
			if !known {
				require.Len(t, published, 2)
				require.Equal(t, "nic-0", published[0].Name)
				require.Equal(t, "nic-1", published[1].Name)
				require.Nil(t, published[0].AllowMultipleAllocations)
				return
			}
			require.Len(t, published, 1)
			require.Equal(t, "nic", published[0].Name)
			require.True(t, *published[0].AllowMultipleAllocations)
			links := published[0].Capacity["links"]
			require.Equal(t, "2", links.Value.String())
			require.Equal(t, "1", links.RequestPolicy.Default.String())
			require.Len(t, links.RequestPolicy.ValidValues, 1)
		})
	}
}
