// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

func withStatic(address string) string {
	return fmt.Sprintf(`"ipam": {"type": "static", "addresses": [{"address": "%s/24"}]}`, address)
}

// podsMayReplace lets a pod's ips replace the static addresses.
const podsMayReplace = `"capabilities": {"ips": true}, `

// migrateToOpenPool converts a static NAD beside one that loosens the pool. Its address is then in the template instead
// of a class.
func (f *fixture) migrateToOpenPool(name, address string) {
	f.migrate(true, f.put(name, withStatic(address), ""), f.put("red/open", `"ipam": {"type": "static"}`, ""))
}

// withGateway has the range from 10.5.0.10 to 10.5.0.99.
func withGateway(gateway string) string {
	return fmt.Sprintf(`"ipam": {"type": "whereabouts", "range": "10.5.0.0/24", "range_start": "10.5.0.10",
		"range_end": "10.5.0.99", "gateway": %q}`, gateway)
}

func (f *fixture) requireStatic(name, address string) {
	f.Helper()
	require.Equal(f, "["+address+"/24]", fmt.Sprint(parametersOf(f.templateOf(name)).addresses))
}

func TestLaterNADStopsNoStaticPod(t *testing.T) {
	const excluding = `"ipam": {"type": "whereabouts", "range": "10.5.0.0/24", "exclude": ["10.5.0.200/32"]}`
	for name, tt := range map[string]struct {
		nad, fields          string
		isConverted, refused bool
	}{
		"a range":                           {"blue/b", inRange("10.5.0.0/24"), false, true},
		"a range, after a conversion":       {"blue/b", inRange("10.5.0.0/24"), true, true},
		"its own range, after a conversion": {"red/a", inRange("10.5.0.0/24"), true, false},
		"a gateway":                         {"blue/b", withGateway("10.5.0.200"), false, true},
		"the administrator's gateway":       {"blue/b", withGateway("10.5.0.200"), true, false},
		"the tenant's own gateway":          {"red/b", withGateway("10.5.0.200"), false, false},
		"a range that excludes it":          {"blue/b", excluding, false, false},
		"a range in another VLAN":           {"blue/b", `"master": "eth1.7", ` + inRange("10.5.0.0/24"), false, false},
		"another range in that subnet":      {"blue/b", withGateway("10.5.0.1"), false, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, false)
			if nad := f.put("red/a", withStatic("10.5.0.200"), ""); tt.isConverted {
				f.migrate(true, nad)
			}
			f.converge()
			f.put(tt.nad, tt.fields, "")
			if networks := f.converge(); tt.refused {
				require.Len(t, networks, 1)
				require.Contains(t, f.events[tt.nad], "10.5.0.200 is the static address")
				require.NotContains(t, f.events[tt.nad], "red")
			} else {
				f.requireConverted(tt.nad, "10.5.0.0/24")
			}
		})
	}
}

func TestStaticAddressAndRangeInOnePass(t *testing.T) {
	for subnet, isRefused := range map[string]bool{"10.5.0.0/24": true, "10.6.0.0/24": false} {
		f := newFixture(t, false)
		f.put("blue/b", inRange(subnet), "")
		f.put("red/a", withStatic("10.5.0.200"), "")
		f.converge()
		f.requireStatic("red/a", "10.5.0.200")
		if isRefused {
			require.Contains(t, f.events["blue/b"], "10.5.0.200 is the static address")
		} else {
			f.requireConverted("blue/b", subnet)
		}
	}
}

func TestStaticAddressIsKeptUntilItsNADChanges(t *testing.T) {
	f := newFixture(t, false)
	f.put("red/a", withStatic("10.5.0.200"), "")
	f.put("red/clients", withGateway("10.5.0.200"), "")
	f.converge()
	f.put("blue/copy", withGateway("10.5.0.200"), "")
	clear(f.reconciler.converted) // as after a restart
	f.reconciler.pausedUntil["red"] = time.Now().Add(time.Hour)
	f.pass()
	require.Contains(t, f.events["blue/copy"], "is the static address")
	require.Equal(t, []string{"red/clients"}, listed(f.networkOf("red/clients")))

	f.put("red/a", withStatic("10.5.0.201"), "")
	f.converge()
	f.requireConverted("blue/copy", "10.5.0.0/24")
}

// forge writes a tenant's own template in place of the operator's.
func (f *fixture) forge(name, parameters string) {
	t := &template{ObjectMeta: metav1.ObjectMeta{
		Namespace: keyOf(name).Namespace, Name: keyOf(name).Name,
		Labels: map[string]string{multus.AttachmentLabel: "true"}, Annotations: map[string]string{multus.DigestAnnotation: "a"},
	}}
	t.Spec.Spec.Devices.Config = []resourceapi.DeviceClaimConfiguration{{
		DeviceConfiguration: blueprint.Parameters(v2alpha1.DefaultDriverName, []byte(parameters)),
	}}
	require.NoError(f, client.IgnoreNotFound(f.Delete(f.Context(), t)))
	f.create(t)
}

func TestLaterStaticAddressBlocksNoRange(t *testing.T) {
	f := newFixture(t, false)
	f.put("blue/b", inRange("10.5.0.0/24"), "")
	f.migrateToOpenPool("red/written", "10.6.0.1")
	f.converge()
	f.put("red/a", withStatic("10.5.0.200"), "")
	f.converge()
	require.Contains(t, f.events["red/a"], "allocates 10.5.0.200")
	require.NoError(t, f.Delete(t.Context(), f.networkOf("blue/b")))
	f.converge()
	f.requireConverted("blue/b", "10.5.0.0/24")

	f.forge("red/written", `{"network": "red-written", "addresses": ["10.5.0.201/24"]}`)
	f.put("blue/b", inRange("10.5.0.0/23"), "")
	f.pass()
	f.requireConverted("blue/b", "10.5.0.0/23")

	t.Log("A NAD's own range is not in the way of its static address.")
	f.put("blue/b", withStatic("10.5.0.7"), "")
	f.converge()
	f.requireStatic("blue/b", "10.5.0.7")
}

func TestForgedTemplateTakesNoStaticAddress(t *testing.T) {
	f := newFixture(t, false)
	f.migrate(false, f.put("red/a", withStatic("10.5.0.200"), ""))
	f.forge("blue/b", `{"network": "red-a"}`)
	f.put("blue/b", inRange("10.5.0.0/24"), "")
	require.Len(t, f.converge(), 1)
	require.Contains(t, f.events["blue/b"], "10.5.0.200 is the static address")
}

func TestOwnStaticAddressesHideNoOther(t *testing.T) {
	f := newFixture(t, false)
	for i, namespace := range []string{"blue", "blue", "red", "blue"} {
		f.put(fmt.Sprint(namespace, "/s", i), withStatic(fmt.Sprint("10.5.0.", 10+i)), "")
	}
	f.converge()
	f.put("blue/b", inRange("10.5.0.0/24"), "")
	f.converge()
	require.Contains(t, f.events["blue/b"], "10.5.0.12 is the static address")
}

func TestEditOfConvertedNADTakesNoGateway(t *testing.T) {
	f := newFixture(t, false)
	f.migrateToOpenPool("red/a", "10.5.0.200")
	f.put("blue/b", withGateway("10.5.0.1"), "")
	f.converge()
	f.put("red/a", withStatic("10.5.0.1"), "")
	f.converge()
	require.Contains(t, f.events["red/a"], "10.5.0.1 is a gateway of another network")
	f.requireStatic("red/a", "10.5.0.200")

	f.put("red/a", withStatic("10.5.0.201"), "")
	f.converge()
	f.requireStatic("red/a", "10.5.0.201")
	f.put("blue/b", withGateway("10.5.0.201"), "")
	f.converge()
	require.Contains(t, f.events["blue/b"], "10.5.0.201 is the static address", "no administrator has made it a gateway")
}

func TestStaticAddressesAndRangesChangeTogether(t *testing.T) {
	f := newFixture(t, false)
	f.put("red/a", inRange("10.5.0.0/24"), "")
	f.put("blue/b", inRange("10.5.0.0/24"), "")
	f.converge()
	f.put("red/a", withStatic("10.5.0.7"), "")
	f.converge()
	require.Contains(t, f.events["red/a"], "allocates 10.5.0.7")
	f.put("blue/b", withStatic("10.5.0.200"), "")
	f.converge()
	f.requireStatic("red/a", "10.5.0.7")
	f.requireStatic("blue/b", "10.5.0.200")

	f.put("red/a", inRange("10.5.0.0/25"), "")
	f.converge()
	f.put("red/a", inRange("10.5.0.128/25"), "")
	f.put("blue/b", withStatic("10.5.0.50"), "")
	f.converge()
	f.requireConverted("red/a", "10.5.0.128/25")
	f.requireStatic("blue/b", "10.5.0.50")
}

func TestAddressThatPodsReplaceMayBeInARange(t *testing.T) {
	f := newFixture(t, false)
	f.put("blue/b", withGateway("10.5.0.1"), "")
	f.converge()
	f.put("red/a", podsMayReplace+withStatic("10.5.0.10"), "")
	f.converge()
	f.requireStatic("red/a", "10.5.0.10")
}

func TestConvertedTemplateMayBeAGatewayButNotInARange(t *testing.T) {
	f := newFixture(t, false)
	f.migrateToOpenPool("red/a", "10.5.0.200")
	f.put("blue/b", inRange("10.5.0.0/24"), "")
	f.converge()
	require.Contains(t, f.events["blue/b"], "10.5.0.200 is the static address")
	f.put("blue/b", withGateway("10.5.0.200"), "")
	f.converge()
	f.requireConverted("blue/b", "10.5.0.0/24")
}
