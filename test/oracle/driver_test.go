// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package oracle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
	"github.com/cilium/networkdriver/pkg/ndev/dryrun"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netdev"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/dummy"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

var quiet = slog.New(slog.DiscardHandler)

// runDriver converts the networks, admits the pod, and prepares and attaches its devices. mistake may be nil.
func runDriver(s *sandbox, c *testCase, mistake func(*types.DeviceConfig)) error {
	node, claims, err := admit(c)
	if err != nil {
		return err
	}
	var cluster netipx.IPSetBuilder
	cluster.AddPrefix(netip.MustParsePrefix(clusterCIDR))
	cidrs, err := cluster.IPSet()
	require.NoError(s.t, err)
	mover := links.New(quiet, links.Config{ClusterCIDRs: cidrs})
	for _, i := range c.Order {
		if mistake != nil {
			mistake(&claims[i].Config)
		}
		dev, err := prepare(s.t, node, claims[i], i)
		if err == nil {
			_, err = mover.Attach(s.t.Context(), s.path, dev, 0, claims[i].Config, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func admit(c *testCase) (node v2alpha1.CiliumNetworkDriverNodeConfigSpec, claims []dryrun.Device, err error) {
	var input []manifest.Object
	var elements []element
	for _, a := range c.Attachments {
		elements = append(elements, a.Element)
		input = append(input, manifest.Object{Content: object{
			"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition",
			"metadata": object{"name": a.Element.Name}, "spec": object{"config": a.config()},
		}})
	}
	pod := &corev1.Pod{
		TypeMeta: metav1.TypeMeta{Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "red", Annotations: map[string]string{multus.NetworksAnnotation: encode(elements)},
		},
		Spec: corev1.PodSpec{SecurityContext: &corev1.PodSecurityContext{Sysctls: c.Sysctls}},
	}
	workload := manifest.Object{}
	if err := json.Unmarshal([]byte(encode(pod)), &workload.Content); err != nil {
		return node, nil, err
	}
	input = append(input, workload)
	result, err := convert.Convert(input, convert.Options{DriverName: v2alpha1.DefaultDriverName, Namespace: "red"})
	if err != nil || result.Failed > 0 {
		return node, nil, errors.Join(err, errors.New(strings.Join(result.Report, "\n")))
	}
	var config v2alpha1.CiliumNetworkDriverClusterConfig
	var objects []runtime.Object
	for _, o := range result.Objects {
		typed := map[string]runtime.Object{
			v2alpha1.ClusterConfigKind: &config, v2alpha1.NetworkKind: &v2alpha1.CiliumNetworkDriverNetwork{},
			"DeviceClass": &resourceapi.DeviceClass{}, "ResourceClaimTemplate": &resourceapi.ResourceClaimTemplate{},
		}[o.GetKind()]
		if err := json.Unmarshal([]byte(encode(o)), typed); err != nil {
			return node, nil, err
		}
		objects = append(objects, typed)
	}
	claims, _, err = dryrun.New(objects).DevicesOf(pod)
	return config.Spec.Spec, claims, err
}

// prepare finds the device of the pod's i-th claim in the converted pools, and prepares it.
func prepare(t *testing.T, node v2alpha1.CiliumNetworkDriverNodeConfigSpec, claim dryrun.Device, i int,
) (device.Extended, error) {
	filter := node.Pools[slices.IndexFunc(node.Pools, func(p v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
		return strings.HasPrefix(claim.Class, p.PoolName+".") || strings.HasPrefix(claim.Class, p.PoolName+"-red-")
	})].Filter
	if len(filter.IfNames) > 0 {
		return newHostNIC(t, filter.IfNames[0]), nil
	}
	parent, err := discover(t.Context(), node, filter)
	if err != nil {
		return nil, err
	}
	dev := parent.NewShare(fmt.Sprint(parent.Name, "-", i), fmt.Sprint("claim", i))
	if err := dev.Validate(claim.Config); err != nil {
		return nil, err
	}
	dev, err = devicetest.From(dev.Remember(t.Context(), claim.Config))
	if err != nil {
		return nil, err
	}
	// A parent's first macvlan is created on the host. Most are created in their pod, so the cases have both.
	prepared, err := devicetest.From(dev.(device.Deferrable).SetupDeferred(t.Context(), claim.Config))
	if err != nil || i == 1 {
		return prepared, err
	}
	return devicetest.From(dev.(device.Deferrable).SetupDeferred(t.Context(), claim.Config))
}

// discover runs the filter's device manager until it publishes a device that the filter selects.
func discover(ctx context.Context, node v2alpha1.CiliumNetworkDriverNodeConfigSpec,
	filter *v2alpha1.CiliumNetworkDriverDeviceFilter,
) (found device.Info, err error) {
	ctx, stop := context.WithTimeout(ctx, 30*time.Second)
	defer stop()
	all := []device.Kind{
		sriov.Kind(nil, nil), dummy.Kind(), netdev.Kind(nil, nil),
		subinterface.Macvlan(nil, nil), subinterface.IPvlan(nil, nil), subinterface.Bridge(nil, nil),
		subinterface.IPoIB(nil),
	}
	kind := all[slices.IndexFunc(all, func(k device.Kind) bool { return k.Type.String() == filter.DeviceManagers[0] })]
	create := kind.Start(types.Node{Logger: quiet, SysfsPath: "/sys", NetSysctls: "/proc/sys/net"})
	var skipped []types.Skipped
	err = create(kind.Config(node.DeviceManagerConfigs)).Run(ctx, func(s types.Snapshot) {
		skipped = s.Skipped
		if i := slices.IndexFunc(s.Devices, func(d types.Device) bool { return d.Match(filter) }); i >= 0 {
			found = device.InfoOf(s.Devices[i])
			stop()
		}
	})
	if found.Name == "" {
		return found, errors.Join(err, fmt.Errorf("no device is published; skipped: %v", skipped))
	}
	return found, nil
}

// newHostNIC returns a veth in place of a prepared physical NIC, because the manager of those publishes only hardware.
func newHostNIC(t *testing.T, name string) device.Extended {
	link, err := netlink.LinkByName(name)
	require.NoError(t, err)
	require.NoError(t, netlink.LinkSetAlias(link, name))
	host, err := nic.Open(quiet, "/proc/thread-self/ns/net", "/sys")
	require.NoError(t, err)
	defer host.Close()
	addressing, err := host.Addressing(link.Attrs().Index)
	require.NoError(t, err)
	return devicetest.FakeDevice{Description: device.Info{
		Name: name, KernelIfName: name, Addressing: addressing,
	}, ID: nic.Identity{Kind: "veth", Index: link.Attrs().Index, Alias: name}}
}
