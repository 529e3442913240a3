// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"cmp"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// events records the event reasons of each pod.
type events map[kubetypes.UID]string

func (e events) Warn(s types.Sandbox, reason, _ string) { e[s.PodUID] = reason }

// opened is a device with a userspace driver.
type opened struct{ device.Extended }

func (o opened) Info() device.Info {
	info := o.Extended.Info()
	info.PCI.IOMMUGroup = new(int64(7))
	return info
}

// newChecker returns a checker for which the pod "holder" has the device of request "net" in the claim ns/shared.
func newChecker(t *testing.T, dev types.Device) *Checker {
	return newCheckerWith(t, dev, types.DeviceConfig{})
}

func newCheckerWith(t *testing.T, dev types.Device, config types.DeviceConfig) *Checker {
	db := statedb.New()
	table, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	txn := db.WriteTxn(table)
	defer txn.Commit()
	_, _, err = table.Insert(txn, &tables.DRAAllocation{
		Pool: "pool", DeviceName: "vf", PreparedDevice: dev, Config: config, ClaimNamespace: "ns", ClaimName: "shared", ClaimUID: "uid", Request: "net/fast",
		PodUID: "holder", PodName: "holder", Attachment: &types.Attachment{SandboxID: "holder"},
	})
	require.NoError(t, err)
	return &Checker{
		Driver: "example.com", DB: db, Allocations: table, Events: events{},
		Governing:         fakenode.OwnPool,
		Pool:              func(string) poolConfig { return poolConfig{} },
		ClaimsToReprepare: func() []tables.ClaimRef { return []tables.ClaimRef{{Namespace: "ns", Name: "pending"}} },
	}
}

func podWith(name, claim string, requests ...string) *corev1.Pod {
	app := corev1.Container{Name: "app"}
	for _, request := range requests {
		app.Resources.Claims = append(app.Resources.Claims, corev1.ResourceClaim{Name: "c", Request: request})
	}
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{UID: kubetypes.UID(name)}, Spec: corev1.PodSpec{
		ResourceClaims: []corev1.PodResourceClaim{{Name: "c", ResourceClaimName: &claim}}, Containers: []corev1.Container{app},
	}}
}

func sandboxOf(namespace string, pod kubetypes.UID) types.Sandbox {
	return types.Sandbox{ID: string(pod), PodUID: pod, PodNamespace: namespace, NetNS: "/run/netns/pod"}
}

func TestAdmit(t *testing.T) {
	const inUse = "claim ns/shared is in use by pod ns/holder"
	asked := []string{"example.com/claim=uid_net"}
	for name, c := range map[string]struct {
		pod                *corev1.Pod
		namespace, refusal string
		devices            []string
	}{
		"holder":                         {pod: podWith("holder", "shared", ""), devices: asked},
		"holder that does not list it":   {pod: podWith("holder", "shared")},
		"second":                         {pod: podWith("second", "shared", "net"), refusal: inUse},
		"second that does not list it":   {pod: podWith("second", "shared"), refusal: inUse},
		"second of another request":      {pod: podWith("second", "shared", "gpu")},
		"that name in another namespace": {pod: podWith("second", "shared", ""), namespace: "other"},
		"another driver's claim":         {pod: podWith("second", "gpu", "")},
		"claim that is being passed on":  {pod: podWith("second", "pending"), refusal: "is not in the sandbox yet"},
	} {
		t.Run(name, func(t *testing.T) {
			g := newChecker(t, discoverytest.VF(0))
			require.NoError(t, g.pods.Replace([]any{c.pod}, ""))
			devices, err := g.CheckContainer(sandboxOf(cmp.Or(c.namespace, "ns"), c.pod.UID), "app", nil)
			require.Equal(t, c.devices, devices)
			if c.refusal == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.refusal)
			}
		})
	}
}

func TestDeviceNodesNeedCDI(t *testing.T) {
	g := newCheckerWith(t, opened{discoverytest.VF(0)}, types.DeviceConfig{Driver: "vfio-pci"})
	require.NoError(t, g.pods.Replace([]any{podWith("holder", "shared", "")}, ""))
	s := sandboxOf("ns", "holder")
	_, err := g.CheckContainer(s, "app", nil)
	require.ErrorContains(t, err, "needs CDI")
	_, err = g.CheckContainer(s, "app", []string{"NETWORKDRIVER_CLAIM_0=uid/holder"})
	require.NoError(t, err)
	_, err = g.CheckContainer(s, "sidecar", nil)
	require.NoError(t, err)
}

func TestUnknownPod(t *testing.T) {
	g := newChecker(t, discoverytest.VF(0))
	admit := func(s types.Sandbox) error {
		_, err := g.CheckContainer(s, "app", nil)
		return err
	}
	fresh := sandboxOf("ns", "new")
	ran := fresh
	onHost := fresh
	ran.Ran = true
	onHost.NetNS = ""
	require.NoError(t, admit(sandboxOf("ns", "holder")), "its sandbox is recreated while the API server is unreachable")
	for range 2 { // before the pods are listed, and after
		require.ErrorContains(t, admit(fresh), "has not yet read the pod")
		require.NoError(t, admit(ran), "containers are restarted while the API server is unreachable")
		require.NoError(t, admit(onHost), "it may be what brings the API server back")
		require.NoError(t, admit(sandboxOf("other", "new")))
		g.Assume(nil)
	}
	require.Error(t, admit(sandboxOf("ns", "holder")), "kubelet has prepared one claim, and says nothing of one that it had prepared before")
	pod := podWith("new", "gpu")
	require.NoError(t, g.pods.Add(pod))
	g.Assume(nil)
	require.NoError(t, admit(fresh))
	require.NoError(t, g.pods.Delete(pod))
	require.Empty(t, g.pods.specs)
}

func TestReview(t *testing.T) {
	g := newChecker(t, discoverytest.VF(0))
	require.NoError(t, g.pods.Replace([]any{
		podWith("holder", "shared"), podWith("second", "shared"), podWith("another request", "shared", "gpu"), podWith("another claim", "gpu"),
	}, ""))
	running := []types.Sandbox{sandboxOf("ns", "unknown")}
	for pod := range g.pods.specs {
		running = append(running, sandboxOf("ns", pod))
	}
	g.Review(running)
	require.Equal(t, events{"second": types.ReasonRunsWithoutDevice}, g.Events)
}
