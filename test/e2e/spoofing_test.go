// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/test/lab"
)

// TestSpoofing lets a pod with default capabilities forge frames on each kind of device, through each kind of raw
// socket, and watches the node's cable. The control is the same pod on a network with allowSpoofing.
func TestSpoofing(t *testing.T) {
	e := reserveNode(t)
	n := e.node
	e.removeVFs(n)
	e.checkRestoredAtEnd()
	e.buildForPods("forger", e.Arch())
	e.spoofingNetworks()

	type managers = v2alpha1.CiliumNetworkDriverDeviceManagerConfig
	for _, kind := range []struct {
		manager, before, after string
		config                 managers
	}{
		{manager: "macvlan", config: managers{Macvlan: &v2alpha1.MacvlanDeviceManagerConfig{
			Enabled: true, Parents: []v2alpha1.MacvlanParent{{IfName: lab.Uplink}},
		}}},
		{manager: "ipvlan", config: managers{IPvlan: &v2alpha1.IPvlanDeviceManagerConfig{
			Enabled: true, Parents: []v2alpha1.IPvlanParent{{IfName: lab.Uplink}},
		}}},
		{
			manager: "bridge", after: "ip link delete br0",
			before: "ip link add br0 type bridge && ip link set br0 addrgenmode none && ip link set br0 up && " +
				"ip link set " + lab.Uplink + " up master br0",
			config: managers{Bridge: &v2alpha1.BridgeDeviceManagerConfig{
				Enabled: true, Parents: []v2alpha1.BridgeParent{{IfName: "br0"}},
			}},
		},
		{manager: "sr-iov", config: *sriovSpec().DeviceManagerConfigs},
	} {
		e.onNode(n, kind.before)
		e.publishShared(kind.manager, &kind.config)
		e.forgeOn(kind.manager)
		e.onNode(n, kind.after)
	}
	e.removeVFs(n)
}

// hearsOthers is the reason that an untagged subinterface reports beside a pod with allowSpoofing.
const hearsOthers = "ReceivesOthersFrames"

// waitSpoofingReason waits until the pod's device is ready, and its condition SpoofingPossible has the reason. An empty
// reason means that there is no such condition.
func (e *T) waitSpoofingReason(pod, reason string) {
	e.Helper()
	e.eventually("the claim of pod "+pod, func() string {
		conditions := e.claimOf(pod).Status.Devices[0].Conditions
		found := ""
		if c := meta.FindStatusCondition(conditions, "SpoofingPossible"); c != nil {
			found = c.Reason
		}
		return problemIf(found != reason || !meta.IsStatusConditionTrue(conditions, "Ready"), fmt.Sprint(conditions))
	})
}

// buildForPods builds a program below test/ into the directory that [shareWith] mounts.
func (e *T) buildForPods(name, arch string) {
	build := exec.CommandContext(e.ctx, "go", "build", "-ldflags=-s -w", "-o", filepath.Join(e.ShareDir(), name), "../"+name)
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOARCH="+arch)
	out, err := build.CombinedOutput()
	require.NoError(e, err, "%s", out)
}

// shareWith gives the pod's container default capabilities, and runs a command that finds the built programs in /share.
func shareWith(pod *corev1.Pod, command ...string) {
	app := &pod.Spec.Containers[0]
	app.SecurityContext = nil
	app.Command = command
	app.VolumeMounts = []corev1.VolumeMount{{Name: "share", MountPath: "/share", ReadOnly: true}}
	pod.Spec.Volumes = []corev1.Volume{{
		Name: "share", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: lab.ShareDir}},
	}}
}

// subnetNumber returns a number for the test's ith subnet that a test on another node does not use.
func (e *T) subnetNumber(i int) int {
	return 10*slices.IndexFunc(e.Nodes(), func(n *lab.Node) bool { return n.Name() == e.node.Name() }) + i + 1
}

// spoofingNetworks creates the networks and templates "checked" and "open" for the pool "shared".
func (e *T) spoofingNetworks() {
	for i, name := range []string{"checked", "open"} {
		e.network(name, fmt.Sprintf(`{namespaceSelector: {}, allowSpoofing: %t, subnets: [
			{cidr: 10.81.%[2]d.0/24, ranges: [{from: 10.81.%[2]d.10, to: 10.81.%[2]d.20}]},
			{cidr: "fd81:%[2]d::/64", ranges: [{from: "fd81:%[2]d::10", to: "fd81:%[2]d::20"}]}]}`, name == "open",
			e.subnetNumber(i)))
		e.networkTemplate(name, "any", name, `{"network": %q, "podIfName": "net0"}`)
	}
	e.class("any", "shared")
}

// publishShared makes the devices of one manager the pool "shared".
func (e *T) publishShared(manager string, config *v2alpha1.CiliumNetworkDriverDeviceManagerConfig) {
	e.configure(e.node.Name(), v2alpha1.CiliumNetworkDriverNodeConfigSpec{
		DeviceManagerConfigs: config, Pools: []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{
			PoolName: "shared", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{DeviceManagers: []string{manager}},
		}},
	})
	e.waitForText(func() string {
		var published []string
		for _, d := range devices(e.slices(e.node.Name())) {
			published = append(published, *d.Attributes["deviceManager"].StringValue)
		}
		return strings.Join(published, " ")
	}, manager)
}

// TestOnlyXDPIsRefused checks that a pod with rules keeps 32-bit sockets and io_uring, and cannot bind an AF_XDP socket,
// also in a container that starts while the agent is down. The control is a pod on a network with allowSpoofing.
func TestOnlyXDPIsRefused(t *testing.T) {
	e := reserveNode(t)
	n := e.node
	e.removeVFs(n)
	e.checkRestoredAtEnd()
	e.buildForPods("xdpprobe", strings.Replace(e.Arch(), "amd64", "386", 1))
	e.spoofingNetworks()
	e.publishShared("macvlan", &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{Macvlan: &v2alpha1.MacvlanDeviceManagerConfig{
		Enabled: true, Parents: []v2alpha1.MacvlanParent{{IfName: lab.Uplink}},
	}})
	binds := map[string]string{"checked": "operation not permitted", "open": "invalid argument"}
	for name := range binds {
		e.customPod(name, n.Name(), name, func(pod *corev1.Pod) {
			pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
			shareWith(pod, "sh", "-c", "/share/xdpprobe > /result 2>&1; exec sleep 1000000")
		})
	}
	e.waitRunning("checked", "open")
	requireResults := func(restarts int32) {
		for name, bind := range binds {
			e.waitForText(func() string {
				if c := e.getPod(name).Status.ContainerStatuses[0]; c.RestartCount != restarts || c.State.Running == nil {
					return name + " has not started: " + strings.Join(e.events(name), " | ")
				}
				result, _ := e.inPod(name, "cat /result")
				return result
			}, "udp: <nil>, io_uring: errno 0, xdp: "+bind)
		}
	}
	requireResults(0)

	e.killAgent(n)
	for name := range binds {
		e.kill(n, containerOf(e.getPod(name)))
	}
	requireResults(1)

	e.startAgent(n)
	e.waitSpoofingReason("checked", hearsOthers)
	e.waitSpoofingReason("open", "AllowSpoofing")
	pins := func() string { return e.onNode(n, "ls /sys/fs/bpf/cilium-network-driver 2>/dev/null || echo none") }
	require.Contains(e, pins(), "deny-xdp")
	e.deletePods("checked")
	e.waitForText(pins, "none")
	e.deletePods("open")
	e.waitNoAllocations(n)
}

func (e *T) forgeOn(manager string) {
	capture, err := e.CaptureUplinks()
	require.NoError(e, err)
	defer capture.Close()
	pods := []string{manager + "-checked", manager + "-open"}
	for _, name := range pods {
		e.customPod(name, e.node.Name(), strings.TrimPrefix(name, manager+"-"), func(pod *corev1.Pod) {
			shareWith(pod, "/share/forger", "-name", name+"/app")
			// The first container has the runtime's seccomp policy, and the second has none.
			first := pod.Spec.Containers[0]
			first.Name = "first"
			first.Command = []string{"/share/forger", "-once", "-name", name + "/first"}
			first.SecurityContext = &corev1.SecurityContext{
				SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
			}
			pod.Spec.InitContainers = []corev1.Container{first}
		})
	}
	e.waitRunning(pods...)
	// seen waits for some rounds of a container, and returns SOCKET/CASE for each of its frames on the cable.
	seen := func(container string, rounds int) (marks sets.Set[string]) {
		e.eventually("the frames of "+container, func() string {
			done := 0
			marks = sets.New[string]()
			for _, frame := range capture.Frames() {
				if mark, found := strings.CutPrefix(forge.Mark(frame.Payload), container+"/"); mark == "packet/done" {
					done++
				} else if found && frame.FromNode {
					marks.Insert(mark)
				}
			}
			return problemIf(done < rounds, "are missing")
		})
		return marks
	}
	host := forge.Host{MAC: make([]byte, 6), IPv4: netip.IPv4Unspecified(), IPv6: netip.IPv6Unspecified()}
	honest, forged := forge.Cases(host, host)
	marks := func(cases map[string]forge.Frame, sockets ...forge.Socket) (all []string) {
		for kind := range cases {
			for _, socket := range sockets {
				all = append(all, string(socket)+"/"+kind)
			}
		}
		return all
	}
	allowed := marks(honest, forge.Packet, forge.Bypass)
	// Some kernels hide the header from the rules if a socket bypasses the qdisc and names a protocol. All such frames
	// are then dropped.
	requireOnlyHonest := func(when string) {
		sent := sets.List(seen(pods[0]+"/app", 4))
		require.Subset(e, allowed, sent, "%s, while the agent is %s", manager, when)
		require.Subset(e, sent, marks(honest, forge.Packet), "%s, while the agent is %s", manager, when)
	}
	requireOnlyHonest("up")
	require.Subset(e, allowed, sets.List(seen(pods[0]+"/first", 0)), manager)
	control := sets.List(seen(pods[1]+"/app", 4))
	require.Subset(e, control, marks(forged, forge.Packet, forge.Bypass, forge.XDP), manager)
	require.True(e, slices.Contains(sets.List(seen(pods[1]+"/first", 0)), "xdp/tag4"), "%s: the default policy allows AF_XDP", manager)
	e.waitSpoofingReason(pods[0], map[string]string{"macvlan": hearsOthers, "ipvlan": hearsOthers}[manager])

	e.killAgent(e.node)
	capture.Close()
	capture, err = e.CaptureUplinks()
	require.NoError(e, err)
	defer capture.Close()
	requireOnlyHonest("down")
	e.startAgent(e.node)
	e.deletePods(pods...)
	e.waitNoAllocations(e.node)
}
