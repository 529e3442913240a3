// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

// otherHostsMAC returns the address for which a listening pod adds a MAC filter. Each pod has its own, because igb never
// removes a VF's filter.
func otherHostsMAC(pod string) string { return fmt.Sprintf("02:00:00:00:81:%02x", pod[0]) }

// TestMACFilters lets an ordinary pod ask its VF for another host's frames. The control is the same pod on a network
// with allowSpoofing. It has the same VF before and afterwards, which shows that its claim clears the address
// that each release leaves fixed.
func TestMACFilters(t *testing.T) {
	e := startSRIOV(t)
	e.publishVFs(vfPool("first", 0))
	e.prepareListeners("first")
	for _, pod := range []struct{ name, network string }{{"before", "open"}, {"pinned", "checked"}, {"after", "open"}} {
		prepare, attach := e.agentSeconds("claim_operation", "prepare"), e.agentSeconds("move", "attach")
		e.ordinaryPod(pod.name, pod.network)
		own := e.mustInPod(pod.name, "cat /sys/class/net/net0/address")
		want := []string{"own"}
		if pod.network == "open" {
			want = append(want, "other")
		}
		require.ElementsMatch(e, want, e.heardBy(pod.name, map[string]forge.Frame{
			"own": forge.Plain().To(e.parseMAC(own)), "other": forge.Plain().To(e.parseMAC(otherHostsMAC(pod.name))),
		}), pod.name)
		e.Logf("start of pod %s: Prepare took %.3f s, and the attach %.3f s", pod.name,
			e.agentSeconds("claim_operation", "prepare")-prepare, e.agentSeconds("move", "attach")-attach)
		e.deletePods(pod.name)
		e.waitNoAllocations(e.node)
	}
	const change = "ip link set %s address 02:00:00:00:81:ff 2>/dev/null && echo changed || echo refused"
	require.Equal(e, "refused", e.onNode(e.node, fmt.Sprintf(change, vfName(0))), "the release has fixed the address")
}

// TestOtherVLANs lets an ordinary pod on an untagged subinterface listen for tagged broadcasts. The control is the same
// pod on a network with allowSpoofing. It hears them beside the other pod, whose claim reports that meanwhile.
func TestOtherVLANs(t *testing.T) {
	e := startWithoutVFs(t)
	n := e.node
	e.onNode(n, "ip link set "+lab.Uplink+" promisc on") // This turns the card's own VLAN filter off.
	e.atEnd(func() { e.onNode(n, "ip link set "+lab.Uplink+" promisc off; ip link delete late || true") })
	e.configure(n.Name(), v2alpha1.CiliumNetworkDriverNodeConfigSpec{
		DeviceManagerConfigs: &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{Macvlan: &v2alpha1.MacvlanDeviceManagerConfig{
			Enabled: true, Parents: []v2alpha1.MacvlanParent{{IfName: lab.Uplink}},
		}},
		Pools: []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{
			PoolName: "shared", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{DeviceManagers: []string{"macvlan"}},
		}},
	})
	e.class("shared", "shared")
	e.prepareListeners("shared")
	frames := map[string]forge.Frame{
		"untagged": forge.Plain(), "vlan0": forge.Plain().Tagged(unix.ETH_P_8021Q, 3<<13),
		"vlan77": forge.Plain().Tagged(unix.ETH_P_8021Q, 77), "vlan1078": forge.Plain().Tagged(unix.ETH_P_8021Q, 1078),
	}
	allowed := []string{"untagged", "vlan0"}
	all := sets.List(sets.KeySet(frames))

	e.ordinaryPod("checked", "checked")
	require.ElementsMatch(e, allowed, e.heardBy("checked", frames))
	e.ordinaryPod("open", "open")
	require.ElementsMatch(e, all, e.heardBy("open", frames))
	e.waitSpoofingReason("checked", hearsOthers)
	e.deletePods("open")
	e.waitSpoofingReason("checked", "")
	require.ElementsMatch(e, allowed, e.heardBy("checked", frames))

	e.killAgent(n)
	e.onNode(n, "ip link add name late link "+lab.Uplink+" type vlan id 1078 && "+
		"ip link set late addrgenmode none && ip link set late up")
	require.ElementsMatch(e, allowed, e.heardBy("checked", frames), "while the agent is down")
	require.NotEqual(e, "0", e.onNode(n, "cat /sys/class/net/late/statistics/rx_packets"), "the node's new VLAN interface")
	e.onNode(n, "ip link delete late")
	e.startAgent(n)

	e.deletePods("checked")
	e.waitNoAllocations(n)
}

// prepareListeners builds the listener, and creates the networks and templates "checked" and "open" for a class.
func (e *T) prepareListeners(class string) {
	e.Helper()
	program := filepath.Join(e.ShareDir(), e.listener())
	build := exec.CommandContext(e.ctx, "go", "build", "-ldflags=-s -w", "-o", program, "../forger")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOARCH="+e.Arch())
	out, err := build.CombinedOutput()
	require.NoError(e, err, "%s", out)
	for i, name := range []string{"checked", "open"} {
		e.network(name, fmt.Sprintf(`{namespaceSelector: {}, allowSpoofing: %t, subnets: [
			{cidr: 10.82.%[2]d.0/24, ranges: [{from: 10.82.%[2]d.10, to: 10.82.%[2]d.20}]}]}`, name == "open",
			e.subnetNumber(i)))
		e.networkTemplate(name, class, name, `{"network": %q, "podIfName": "net0"}`)
	}
}

// listener returns the name of the test's own copy of the program in the shared directory.
func (e *T) listener() string { return e.node.Name() + "-" + e.Name() }

// ordinaryPod runs a pod with the default capabilities, whose claim must not warn.
func (e *T) ordinaryPod(name, template string) {
	e.Helper()
	e.customPod(name, e.node.Name(), template, func(pod *corev1.Pod) { pod.Spec.Containers[0].SecurityContext = nil })
	e.waitRunning(name)
	if template == "checked" {
		assert.Nil(e, meta.FindStatusCondition(e.claimOf(name).Status.Devices[0].Conditions, "SpoofingPossible"))
	}
}

// heardBy repeats the frames on the node's cable, and returns the names of those that a packet socket in the pod gets.
func (e *T) heardBy(pod string, frames map[string]forge.Frame) []string {
	e.Helper()
	var round []forge.Frame
	for name, frame := range frames {
		round = append(round, frame.Marked(name))
	}
	round = append(round, forge.Plain().Marked("last"))
	cable := "uplink" + strings.TrimPrefix(e.node.Name(), "node")
	done := make(chan struct{})
	var sender sync.WaitGroup
	defer sender.Wait()
	defer close(done)
	sender.Go(func() {
		for {
			_, err := testenv.InNetNS(e.NetNS(), func() (any, error) { return nil, forge.Packet.Send(cable, round...) })
			if !assert.NoError(e, err) {
				return
			}
			select {
			case <-done:
				return
			case <-time.After(300 * time.Millisecond):
			}
		}
	})
	marks := e.onNode(e.node, fmt.Sprintf("nsenter -t %s -n %s -listen %s",
		pidOf(containerOf(e.getPod(pod))), path.Join(lab.ShareDir, e.listener()), otherHostsMAC(pod)))
	// A test on the other node may send frames too.
	return sets.List(sets.New(strings.Fields(marks)...).Intersection(sets.KeySet(frames)))
}

func (e *T) parseMAC(text string) net.HardwareAddr {
	e.Helper()
	mac, err := net.ParseMAC(text)
	require.NoError(e, err)
	return mac
}

// agentSeconds returns how long all successful operations of one kind have taken, by one of the agent's histograms.
func (e *T) agentSeconds(histogram, operation string) float64 {
	e.Helper()
	metrics, err := e.Metrics(e.ctx, e.node)
	require.NoError(e, err)
	found := regexp.MustCompile(histogram + `_duration_seconds_sum\{operation="` + operation + `",stage="none"\} (\S+)`).
		FindStringSubmatch(metrics)
	if found == nil {
		return 0
	}
	seconds, err := strconv.ParseFloat(found[1], 64)
	require.NoError(e, err)
	return seconds
}
