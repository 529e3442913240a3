// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package policy

import (
	"fmt"
	"log/slog"
	"net/netip"
	"runtime/metrics"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	kuberuntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic/fake"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy/policytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/inventory/inventorytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// linked is a device with a kernel interface.
type linked struct{ types.Device }

func (linked) Link() nic.Identity { return nic.PCI("0000:03:10.0") }

// BenchmarkLargePolicy installs 9,900 ipBlocks in the kernel for 100 pods, and meanwhile one rule for the pods of
// another namespace. It reports the most memory that the process has had, and how much slower those other pods were.
func BenchmarkLargePolicy(b *testing.B) {
	testenv.Privileged(b)
	var blocks strings.Builder
	for n := range 9900 {
		fmt.Fprintf(&blocks, "{ipBlock: {cidr: 10.%d.%d.0/25}},", n/256, n%256)
	}
	for b.Loop() {
		api := fake.NewSimpleDynamicClientWithCustomListKinds(kuberuntime.NewScheme(), map[schema.GroupVersionResource]string{
			netpolicy.Resource: "List", peerSets: "List",
		})
		for namespace, from := range map[string]string{"large": blocks.String(), "small": "{ipBlock: {cidr: 10.0.0.0/8}}"} {
			object := policytest.Object(b, namespace, "p", "blue", "ingress: [{from: ["+from+"]}]")
			require.NoError(b, api.Tracker().Create(netpolicy.Resource, object, namespace))
		}
		e := &Enforcer{
			Logger: slog.New(slog.DiscardHandler), API: api, Firewall: firewall.Kernel{}, Changed: func(string) {},
			Pod: func(kubetypes.UID) (netpolicy.Pod, netpolicy.Bypass, bool) {
				return netpolicy.Pod{}, netpolicy.Bypass{}, true
			},
			crd: &crdWatch{stop: func() {}},
		}
		e.crd.state.Store(int32(crdServed))
		// newPod returns what the agent does for a running pod after a change of its policies.
		newPod := func(namespace string) func() {
			netns := testenv.NetNS(b)
			i := podinterface.Interface{Members: []*tables.DRAAllocation{{
				ClaimNamespace: namespace, PodUID: kubetypes.UID(netns), PreparedDevice: linked{inventorytest.VF(0)},
				Attachment: &types.Attachment{SandboxID: netns, NetNS: netns, IfName: "lo", IfIndex: 1},
				Config: types.DeviceConfig{
					Network: "blue", Joined: &types.Network{Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.1/24")}},
				},
			}}}
			return func() {
				assert.NoError(b, e.Fetch(b.Context(), i))
				if done, err := e.AwaitTurn(b.Context(), i); assert.NoError(b, err) {
					defer done()
					state, err := e.Enforce(netns, i)
					assert.NoError(b, err)
					assert.Contains(b, state.Message, "ingress is isolated")
				}
			}
		}
		var large, small []func()
		for range 100 {
			large = append(large, newPod("large"))
		}
		for range 41 {
			small = append(small, newPod("small"))
		}
		timed := func(pods []func()) float64 {
			start := time.Now()
			for _, update := range pods {
				update()
			}
			return time.Since(start).Seconds()
		}
		timed(small[:1])
		idle := timed(small[1:21])
		var running sync.WaitGroup
		for _, update := range large {
			running.Go(update)
		}
		beside := timed(small[21:])
		running.Wait()

		mapped := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
		metrics.Read(mapped)
		b.ReportMetric(float64(mapped[0].Value.Uint64())/(1<<20), "peak-MiB")
		b.ReportMetric(beside/idle, "other/idle")
		e.Close()
	}
}
