// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package nads

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func withStatic(address string) string {
	return fmt.Sprintf(`"ipam": {"type": "static", "addresses": [{"address": "%s/24"}]}`, address)
}

// anyClaim makes the converter loosen the pool, and put a static address into the template instead of a class.
const anyClaim = `"capabilities": {"ips": true}, `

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

func TestStaticAddressIsKeptUntilItsNADGoes(t *testing.T) {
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

func TestLaterStaticAddressBlocksNoEdit(t *testing.T) {
	f := newFixture(t, false)
	f.put("blue/b", inRange("10.5.0.0/24"), "")
	f.converge()
	f.put("red/a", withStatic("10.5.0.200"), "")
	f.converge()
	f.requireStatic("red/a", "10.5.0.200")
	f.put("blue/b", inRange("10.5.0.0/23"), "")
	f.converge()
	f.requireConverted("blue/b", "10.5.0.0/23")
}

func TestEditOfConvertedNADTakesNoGateway(t *testing.T) {
	f := newFixture(t, false)
	f.migrate(true, f.put("red/a", anyClaim+withStatic("10.5.0.200"), ""))
	f.put("blue/b", withGateway("10.5.0.1"), "")
	f.converge()
	f.put("red/a", withStatic("10.5.0.1"), "")
	f.converge()
	require.Contains(t, f.events["red/a"], "10.5.0.1 is a gateway of another network")
	f.requireStatic("red/a", "10.5.0.200")

	f.put("red/a", withStatic("10.5.0.201"), "")
	f.converge()
	f.requireStatic("red/a", "10.5.0.201")
}
