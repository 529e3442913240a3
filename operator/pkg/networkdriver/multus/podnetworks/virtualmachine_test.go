// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt/kubevirttest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/macseed"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// A virtual machine's pod gets its status while its VF is only prepared.
func (c cluster) testVirtualMachine(t *testing.T) {
	name := kubevirt.InterfaceName("fast")
	pod := kubevirttest.Launcher(newPod("launcher", `[{"name": "storage", "namespace": "red", "interface": "`+name+`"}]`, 1),
		kubevirt.VM{Name: "db", UID: "uid-of-db"})
	require.NoError(t, c.Create(t.Context(), pod))
	c.attach(t, pod, statustest.Device{Request: "net1", Network: "storage", Detached: true})
	c.requireStatus(t, pod, `{"name": "red/storage", "interface": "`+name+`",
		"device-info": {"type": "pci", "version": "1.1.0", "pci": {"pci-address": "0000:03:00.0"}}}`)
	require.NoError(t, c.Delete(t.Context(), pod))
}

func TestTargetGetsTheMACOfItsGuest(t *testing.T) {
	const other, spoofCheck = "02:00:00:00:00:07", `"macspoofchk": true`
	link := kubevirt.InterfaceName("lan")
	derived := macseed.Address(macseed.OfGuest("red-lan", "red", v2alpha1.AddressVirtualMachine{Name: "db", Interface: link}))
	for name, c := range map[string]struct {
		fields, owner, guest, want string
		source, unreadable         bool
	}{
		"another network":         {fields: spoofCheck, owner: "VirtualMachine", guest: other, want: other},
		"the same network":        {fields: spoofCheck, owner: "VirtualMachine", guest: derived},
		"no addressOwner":         {fields: spoofCheck, guest: other, want: other},
		"no spoof check":          {fields: `"ipam": {}`, guest: other},
		"a lease of the agent":    {fields: spoofCheck + `, "ipam": {"type": "dhcp"}`, guest: other},
		"a new interface":         {fields: spoofCheck},
		"a first pod":             {fields: spoofCheck, guest: other, source: true},
		"unreadable for a target": {fields: spoofCheck, unreadable: true},
		"unreadable for a source": {fields: spoofCheck, unreadable: true, source: true},
	} {
		t.Run(name, func(t *testing.T) {
			nad := newNAD("red", "lan", "")
			objects := fakeObjects(t)
			instance := &unstructured.Unstructured{}
			nad.Object["spec"] = map[string]any{"config": `{"type": "bridge", "bridge": "br0", ` + c.fields + "}"}
			nad.SetAnnotations(map[string]string{multus.AddressOwnerAnnotation: c.owner})
			result, err := convert.Convert([]manifest.Object{{Content: nad.Object}},
				convert.Options{DriverName: v2alpha1.DefaultDriverName})
			require.NoError(t, err)
			for _, object := range result.Objects {
				require.NoError(t, objects.Create(t.Context(), object))
			}
			require.NoError(t, yaml.Unmarshal(kubevirttest.Instance("red", c.guest, !c.source), instance))
			instance.SetUID("1")
			api := fake.NewSimpleDynamicClient(runtime.NewScheme(), instance)
			api.PrependReactor("get", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
				return c.unreadable, nil, apierrors.NewForbidden(instanceResource.GroupResource(), "db", nil)
			})
			pod := kubevirttest.Launcher(newPod("launcher", "lan@"+link, 0), kubevirt.VM{Name: "db", UID: "1", Target: !c.source})
			p, err := mutator{objects: objects, api: api}.mutate(t.Context(), pod, "red")
			if c.unreadable && !c.source {
				require.ErrorContains(t, err, "may get virtualmachineinstances")
				return
			}
			require.NoError(t, err)
			config, err := types.ParseDeviceConfig(p.Claims[0].Template.Spec.Spec.Devices.Config[0].Opaque.Parameters.Raw)
			require.NoError(t, err)
			require.Equal(t, c.want, config.MAC)
			require.Equal(t, c.source && !c.unreadable, kubevirt.Of(pod).LacksPodNetwork)

			pod.Annotations[multus.NetworksAnnotation] = "" // KubeVirt rewrites it
			again, err := planOf(t.Context(), objects, pod)
			require.NoError(t, err)
			require.Equal(t, p.Claims, again.Claims)
		})
	}
}
