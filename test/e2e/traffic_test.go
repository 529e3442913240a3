// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/ndev/observe"
	"github.com/cilium/networkdriver/test/lab"
)

// TestTrafficIsVisible captures and observes a pod with Pod Security's level restricted, on each kind of device, through
// the chart's agent.
func TestTrafficIsVisible(t *testing.T) {
	e := startOnRelease(t)
	e.spoofingNetworks()
	const label = "kubectl label --overwrite namespace %s pod-security.kubernetes.io/enforce%s"
	e.mustShell(fmt.Sprintf(label, e.ns, "=restricted"))
	e.atEnd(func() { e.mustShell(fmt.Sprintf(label, e.ns, "-")) })

	type managers = v2alpha1.CiliumNetworkDriverDeviceManagerConfig
	e.publishShared("macvlan", &managers{Macvlan: &v2alpha1.MacvlanDeviceManagerConfig{
		Enabled: true, Parents: []v2alpha1.MacvlanParent{{IfName: lab.Uplink}},
	}})
	e.watchTraffic("macvlan")

	e.onNode(e.node, "ip link add br0 type bridge && ip link set br0 addrgenmode none && ip link set br0 up && "+
		"ip link set "+lab.Uplink+" up master br0")
	e.atEnd(func() { e.onNode(e.node, "ip link delete br0 2>/dev/null || true") })
	e.publishShared("bridge", &managers{Bridge: &v2alpha1.BridgeDeviceManagerConfig{
		Enabled: true, Parents: []v2alpha1.BridgeParent{{IfName: "br0"}},
	}})
	e.watchTraffic("bridge")
	e.onNode(e.node, "ip link delete br0")

	e.publishShared("sr-iov", sriovSpec().DeviceManagerConfigs)
	e.watchTraffic("sr-iov")
}

func restricted(pod *corev1.Pod) {
	pod.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{
		RunAsNonRoot: new(true), RunAsUser: new(int64(65534)), AllowPrivilegeEscalation: new(false),
		Capabilities:   &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
		SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
	}
}

func (e *T) watchTraffic(manager string) {
	pod := manager + "-app"
	peer := manager + "-db"
	e.customPod(pod, e.node.Name(), "checked", restricted)
	e.customPod(peer, e.node.Name(), "checked", restricted)
	e.waitRunning(pod, peer)
	address := e.mustInPod(peer, `ip -4 -o address show dev net0 | grep -o "10\.81\.1\.[0-9]*/" | tr -d /`)
	e.waitReachable(pod, address)
	e.waitForOutput("kubectl ndev -n "+e.ns, address)

	// The commands end with their pod.
	var commands errgroup.Group
	file := func(name string) string { return filepath.Join(e.ShareDir(), manager+"-"+name) }
	read := func(name string) string { content, _ := os.ReadFile(file(name)); return string(content) }
	for name, args := range map[string]string{"pcapng": "capture", "flows": "observe", "top": "observe --top -o json"} {
		require.NoError(e, os.RemoveAll(file(name+".err"))) // That of an earlier run would end the wait at once.
		commands.Go(func() error {
			_, err := e.Shell(e.ctx, repository,
				fmt.Sprintf("kubectl ndev %s %s/%s --duration 5m >%s 2>%[4]s.err", args, e.ns, pod, file(name)), nil)
			return err
		})
		e.waitForText(func() string { return read(name + ".err") }, "Listening on net0")
	}
	// The test enters the pod as the node's root, so it can send from an address that the pod was not given.
	const pings, size = 5, 20_000
	e.mustInPod(pod, fmt.Sprintf("ping -c %d -s %d %s", pings, size, address))
	e.mustInPod(pod, "ip address add 10.1.0.99/32 dev lo && ! ping -c 2 -W 1 -I 10.1.0.99 "+address)
	if manager == "macvlan" {
		e.waitForOutput("kubectl ndev pod "+e.ns+"/"+pod, "from 10.1.0.99", "not this pod's address", "interface.forwarding")
	}
	e.deletePodsAndWaitForRelease(pod, peer)
	require.NoError(e, commands.Wait(), read("pcapng.err")+read("flows.err")+read("top.err"))
	e.Log(read("flows"), read("top"), read("pcapng.err"))

	require.Contains(e, read("pcapng.err"), "no pod has the devices any more")
	require.Contains(e, read("pcapng"), "DROPPED ForeignSource")
	dump := e.onNode(e.node, "tcpdump -Z root -n -r "+lab.ShareDir+"/"+manager+"-pcapng 2>&1")
	require.Regexp(e, address+` > \S+ ICMP echo reply`, dump)
	require.Contains(e, dump, "10.1.0.99 > "+address+": ICMP echo request")
	require.Regexp(e, "10.1.0.99 -> "+e.ns+"/"+peer+" DROPPED ForeignSource", read("flows"))
	var top observe.Peer
	require.NoError(e, json.NewDecoder(strings.NewReader(read("top"))).Decode(&top))
	require.Equal(e, address, top.Peer.Address)
	require.InEpsilon(e, pings*size, top.SentBytes, 0.05)
	require.InEpsilon(e, pings*size, top.ReceivedBytes, 0.05)
}
