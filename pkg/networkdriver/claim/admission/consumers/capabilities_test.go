// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type poolConfig = v2alpha1.CiliumNetworkDriverDevicePoolConfig

// share is a macvlan or ipvlan subinterface.
type share struct{ device.Extended }

func (share) Info() device.Info { return device.Info{ShareOf: "macvlan-eth1"} }

func dropping(c corev1.Capability, add ...corev1.Capability) *corev1.SecurityContext {
	return &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{c}, Add: add}}
}

func TestNetRaw(t *testing.T) {
	for name, c := range map[string]struct {
		context *corev1.SecurityContext
		has     capability
	}{
		"by default":                            {nil, netRaw},
		"not root":                              {&corev1.SecurityContext{RunAsNonRoot: new(true)}, netRaw},
		"dropped":                               {dropping("net_raw"), none},
		"all dropped":                           {dropping("ALL", "NET_BIND_SERVICE"), none},
		"another dropped":                       {dropping("CHOWN"), netRaw},
		"added again":                           {dropping("ALL", "NET_RAW"), netRaw},
		"by a name that containerd passes over": {dropping("CAP_NET_RAW"), netRaw},
		"privileged on the node":                {&corev1.SecurityContext{Privileged: new(true), Capabilities: adding("NET_ADMIN").Capabilities}, none},
	} {
		require.Equal(t, c.has, devicefit.CapabilityOf(&corev1.Pod{}, c.context), name)
	}
}

func TestPermit(t *testing.T) {
	vf := discoverytest.VF(0)
	contexts := map[capability]*corev1.SecurityContext{none: dropping("ALL"), netRaw: nil, netAdmin: adding("NET_ADMIN")}
	for name, c := range map[string]struct {
		device       types.Device
		allocateOnly bool
		pool         poolConfig
		most         capability
	}{
		"VF":                      {vf, false, poolConfig{Claims: v2alpha1.ClaimsNetworkOnly}, netAdmin},
		"VF, forbidden":           {vf, false, poolConfig{PodCapabilities: v2alpha1.CapabilitiesNone}, none},
		"a CNI plugin's":          {vf, true, poolConfig{}, netRaw},
		"a CNI plugin's, allowed": {vf, true, poolConfig{PodCapabilities: v2alpha1.CapabilitiesNetAdmin}, netAdmin},
		"shared":                  {share{vf}, false, poolConfig{Claims: v2alpha1.ClaimsAny}, netRaw},
		"shared, for networks":    {share{vf}, false, poolConfig{Claims: v2alpha1.ClaimsNetworkOnly}, none},
		"shared, by the class":    {share{vf}, false, poolConfig{Claims: v2alpha1.ClaimsNone}, none},
		"shared, allowed":         {share{vf}, false, poolConfig{Claims: v2alpha1.ClaimsNone, PodCapabilities: v2alpha1.CapabilitiesNetRaw}, netRaw},
	} {
		for has, context := range contexts {
			for _, heard := range []bool{true, false} {
				pod := podWith("holder", "shared")
				pod.Namespace = "ns"
				pod.Name = "holder"
				pod.Spec.Containers[0].SecurityContext = contexts[none]
				pod.Spec.InitContainers = []corev1.Container{{Name: "init", SecurityContext: context}}
				pod.Spec.EphemeralContainers = ephemeral(contexts[netAdmin])
				client := fake.NewClientset(pod)
				g := &Checker{
					PriorityClient: client.CoreV1(),
					Governing:      fakenode.OwnPool,
					Pool:           func(string) poolConfig { return c.pool },
				}
				if heard {
					g.Assume([]*corev1.Pod{pod})
				}
				err := g.Permit(t.Context(), &tables.DRAAllocation{
					Pool: "pool", PreparedDevice: c.device, Config: types.DeviceConfig{AllocateOnly: c.allocateOnly},
					ClaimNamespace: "ns", PodName: "holder", PodUID: pod.UID,
				})
				if has <= c.most {
					require.NoError(t, err, "%s: %s", name, has)
				} else {
					require.ErrorContains(t, err, "container init has NET_", "%s: %s", name, has)
					require.ErrorContains(t, err, "podCapabilities: "+has.String())
				}
				require.Equal(t, !heard && c.most < netAdmin, len(client.Actions()) > 0, "%s: whether the API server is asked", name)
			}
		}
	}

	g := &Checker{
		PriorityClient: fake.NewClientset().CoreV1(),
		Governing:      fakenode.OwnPool,
		Pool:           func(string) poolConfig { return poolConfig{} },
	}
	require.ErrorContains(t, g.Permit(t.Context(), &tables.DRAAllocation{PreparedDevice: share{vf}}), "is gone")
}

func ephemeral(s *corev1.SecurityContext) []corev1.EphemeralContainer {
	return []corev1.EphemeralContainer{{EphemeralContainerCommon: corev1.EphemeralContainerCommon{Name: "debug", SecurityContext: s}}}
}

func TestEphemeralContainers(t *testing.T) {
	g := newChecker(t, share{discoverytest.VF(0)})
	pod := podWith("holder", "shared")
	g.Assume([]*corev1.Pod{pod})
	admit := func(container string) error {
		_, err := g.CheckContainer(sandboxOf("ns", "holder"), container, nil)
		return err
	}
	require.NoError(t, admit("app"), "it was permitted before the pool became stricter, and is started again")
	require.ErrorContains(t, admit("debug"), "has not yet read the capabilities of container debug from the API server, and pool pool")

	pod.Spec.EphemeralContainers = ephemeral(adding("NET_ADMIN"))
	require.NoError(t, g.pods.Update(pod))
	require.ErrorContains(t, admit("debug"), "container debug has NET_ADMIN")

	next := podWith("next", "shared", "gpu")
	next.Spec.Containers[0].SecurityContext = dropping("ALL")
	next.Spec.EphemeralContainers = pod.Spec.EphemeralContainers
	require.NoError(t, g.pods.Update(next))
	_, err := g.CheckContainer(sandboxOf("ns", "next"), "debug", nil)
	require.ErrorContains(t, err, "container debug has NET_ADMIN", "the device may be passed on to its pod")
	next.Status.EphemeralContainerStatuses = []corev1.ContainerStatus{{Name: "debug", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
	require.NoError(t, g.pods.Update(next))
	err = g.Permit(t.Context(), &tables.DRAAllocation{PodUID: "next", PreparedDevice: share{}})
	require.ErrorContains(t, err, "container debug has NET_ADMIN", "the container was started while the agent was down")

	pod.Spec.EphemeralContainers = ephemeral(dropping("ALL"))
	require.NoError(t, g.pods.Update(pod))
	require.NoError(t, admit("debug"))

	require.NoError(t, g.pods.Delete(pod))
	ran := sandboxOf("ns", "holder")
	ran.Ran = true
	_, err = g.CheckContainer(ran, "late", nil)
	require.ErrorContains(t, err, "capabilities of container", "its pod was deleted by force")
	require.NoError(t, g.pods.Add(pod))

	g.Pool = func(string) poolConfig { return poolConfig{PodCapabilities: v2alpha1.CapabilitiesNetAdmin} }
	require.NoError(t, admit("unheard"))
}

// ipvlan is a subinterface whose parent may be the node's own NIC.
type ipvlan struct {
	device.Extended
	isOnNodeNIC bool
}

func (i ipvlan) Info() device.Info {
	return device.Info{Name: "ipvlan-eth0-0", ShareOf: "ipvlan-eth0", IsOnNodeNIC: func() bool { return i.isOnNodeNIC }}
}

func TestNoLateNetAdminOnNodeNIC(t *testing.T) {
	g := &Checker{
		Governing: fakenode.OwnPool,
		Pool:      func(string) poolConfig { return poolConfig{PodCapabilities: v2alpha1.CapabilitiesNetAdmin} },
	}
	pod := spec{containers: []container{{name: "debug", has: netAdmin, ephemeral: true}}}
	for _, isOnNodeNIC := range []bool{false, true} {
		row := &tables.DRAAllocation{PreparedDevice: ipvlan{isOnNodeNIC: isOnNodeNIC}}
		for _, name := range []string{"debug", "unknown"} {
			require.Equal(t, isOnNodeNIC, g.permitLate(pod, name, row) != nil, name)
		}
	}
}

func TestEachNetworkHasItsOwnCapabilities(t *testing.T) {
	const unset, netRawName, netAdminName = "", v2alpha1.CapabilitiesNetRaw, v2alpha1.CapabilitiesNetAdmin
	wished := poolConfig{PoolName: "p", Wished: true, Claims: v2alpha1.ClaimsNetworkOnly, PodCapabilities: netRawName}
	written := wished
	written.Wished = false
	for _, c := range []struct {
		pool      poolConfig
		ofNetwork string
		onNodeNIC bool
		most      capability
	}{
		{wished, unset, false, netRaw},
		{wished, netAdminName, false, netAdmin},
		{wished, v2alpha1.CapabilitiesNone, false, none},
		{wished, unset, true, none},
		{wished, netRawName, true, netRaw},
		{written, netAdminName, false, netRaw},
		{written, v2alpha1.CapabilitiesNone, false, none},
		{poolConfig{}, netAdminName, false, netAdmin},
	} {
		for _, isSetUp := range []bool{false, true} {
			g := &Checker{
				DB:        statedb.New(),
				Governing: fakenode.OwnPool,
				Pool:      func(string) poolConfig { return c.pool },
			}
			devices, err := tables.NewDeviceTable(g.DB)
			require.NoError(t, err)
			g.Devices = devices
			if !isSetUp {
				txn := g.DB.WriteTxn(devices)
				_, _, err = devices.Insert(txn, &tables.DRADevice{
					Name: "ipvlan-eth0", Manager: types.DeviceManagerTypeIPvlan, Dev: ipvlanParent{isNodeNIC: c.onNodeNIC},
				})
				require.NoError(t, err)
				txn.Commit()
			}
			most, _ := g.allowed(&tables.DRAAllocation{
				PreparedDevice: ipvlanShare{share{discoverytest.VF(0)}, c.onNodeNIC && isSetUp},
				Config:         types.DeviceConfig{Joined: &types.Network{PodCapabilities: c.ofNetwork}},
			})
			require.Equal(t, c.most, most, "%+v, set up: %t", c, isSetUp)
		}
	}
}

type ipvlanParent struct {
	types.Device
	isNodeNIC bool
}

func (p ipvlanParent) Attrs() types.Attributes {
	return types.Attributes{"nodeNIC": {BoolValue: &p.isNodeNIC}}
}

type ipvlanShare struct {
	share
	isOnNodeNIC bool
}

func (s ipvlanShare) Info() device.Info {
	return device.Info{ShareOf: "ipvlan-eth0", IsOnNodeNIC: func() bool { return s.isOnNodeNIC }}
}
