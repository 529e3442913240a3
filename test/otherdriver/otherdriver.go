// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package otherdriver is a second DRA driver for a lab node, for tests of pods that claim devices from two drivers. Its
// devices consist only of names and attributes.
package otherdriver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	"k8s.io/dynamic-resource-allocation/resourceslice"

	"github.com/cilium/networkdriver/test/lab"
)

// Driver publishes devices and reports them to kubelet as prepared.
type Driver struct {
	Name    string
	Devices []resourceapi.Device
	// Ready is an optional path. Prepare fails while that file does not exist.
	Ready string
}

var _ kubeletplugin.DRAPlugin = Driver{}

// PrepareResourceClaims implements [kubeletplugin.DRAPlugin].
func (d Driver) PrepareResourceClaims(_ context.Context,
	claims []*resourceapi.ResourceClaim) (map[kubetypes.UID]kubeletplugin.PrepareResult, error) {
	results := map[kubetypes.UID]kubeletplugin.PrepareResult{}
	for _, claim := range claims {
		if _, err := os.Stat(d.Ready); d.Ready != "" && err != nil {
			results[claim.UID] = kubeletplugin.PrepareResult{Err: errors.New("the other driver fails")}
			continue
		}
		var devices []kubeletplugin.Device
		for _, r := range claim.Status.Allocation.Devices.Results {
			if r.Driver == d.Name {
				devices = append(devices, kubeletplugin.Device{Requests: []string{r.Request}, PoolName: r.Pool,
					DeviceName: r.Device})
			}
		}
		results[claim.UID] = kubeletplugin.PrepareResult{Devices: devices}
	}
	return results, nil
}

// UnprepareResourceClaims implements [kubeletplugin.DRAPlugin].
func (Driver) UnprepareResourceClaims(_ context.Context,
	claims []kubeletplugin.NamespacedObject) (map[kubetypes.UID]error, error) {
	results := map[kubetypes.UID]error{}
	for _, claim := range claims {
		results[claim.UID] = nil
	}
	return results, nil
}

// HandleError implements [kubeletplugin.DRAPlugin].
func (Driver) HandleError(_ context.Context, err error, msg string) {
	fmt.Fprintln(os.Stderr, msg, err)
}

// WatchHealthStatus implements [kubeletplugin.DRAPlugin].
func (Driver) WatchHealthStatus(context.Context, chan<- kubeletplugin.DeviceHealthReport) error {
	return kubeletplugin.ErrHealthNotSupported
}

// Run runs the driver on a node until the context is canceled.
func (d Driver) Run(ctx context.Context, node string) error {
	config, err := clientcmd.BuildConfigFromFlags("", lab.AdminKubeconfig)
	if err != nil {
		return err
	}
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	dir := filepath.Join("/var/lib/kubelet/plugins", d.Name)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	helper, err := kubeletplugin.Start(ctx, d, kubeletplugin.DriverName(d.Name), kubeletplugin.NodeName(node),
		kubeletplugin.KubeClient(client), kubeletplugin.PluginDataDirectoryPath(dir))
	if err != nil {
		return err
	}
	defer helper.Stop()
	err = helper.PublishResources(ctx, resourceslice.DriverResources{Pools: map[string]resourceslice.Pool{
		node: {Slices: []resourceslice.Slice{{Devices: d.Devices}}},
	}})
	if err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}
