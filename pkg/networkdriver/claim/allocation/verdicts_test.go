// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/classchange"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netdev"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/dummy"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/verdicts"
)

const verdictsLegend = `# Y is accepted. A sample that is not listed is refused everywhere. The groups of columns are:
# 1. The kinds sr-iov, netdev, dummy, macvlan, ipvlan, bridge and ipoib.
# 2-4. Prepare with claims: Any, NetworkOnly and None. The claim sets the parameter alone, with a network, and with a
#      network that has allowChosenMAC. The class sets it alone, with a network, and has lost it since.
# 5-7. classchange.Refused with the same three. The class is deleted, has lost the parameter, and has gained it.
# 8. With each typical value. A claim may set both in a NetworkOnly pool (Y), or only in another pool (a).
`

func TestVerdicts(t *testing.T) {
	kinds := traitsOfKinds(t)
	rules := []string{v2alpha1.ClaimsAny, v2alpha1.ClaimsNetworkOnly, v2alpha1.ClaimsNone}
	verdicts.Require(t, "testdata/verdicts.txt", verdictsLegend, func(sample string) (row string) {
		config, err := types.ParseDeviceConfig([]byte(verdicts.Object(sample)))
		if err != nil {
			return ""
		}
		for _, traits := range kinds {
			row += verdicts.Mark(device.Info{Traits: traits, RDMAName: "mlx5_0"}.Validate(config) == nil)
		}
		for _, rule := range rules {
			row += " " + prepareVerdicts(t, rule, sample)
		}
		for _, rule := range rules {
			row += " " + classChangeVerdicts(t, rule, sample)
		}
		return row + " " + pairVerdicts(t, sample)
	})
}

func TestVerdictsCoverEachParameter(t *testing.T) {
	var names []string
	for _, field := range verdicts.Typical() {
		names = append(names, strings.Split(field, `"`)[1])
	}
	require.ElementsMatch(t, types.ParameterNames(), names, "add a typical value to package verdicts")
}

// The plugin and the converter predict from the table what the agent accepts.
func TestTableOfKindsAgreesWithTheParameters(t *testing.T) {
	all := traitsOfKinds(t)
	for _, kind := range devicekind.All {
		i := slices.IndexFunc(all, func(traits device.Traits) bool { return traits.Manager.String() == kind.Name })
		require.GreaterOrEqual(t, i, 0, "add %s to traitsOfKinds", kind.Name)
		require.Equal(t, all[i].Supports("mac"), kind.HasOwnMAC, kind.Name)
		require.Equal(t, all[i].Supports("vlan"), kind.HasVLANs, kind.Name)
	}
}

func traitsOfKinds(t *testing.T) []device.Traits {
	all := []device.Traits{(&sriov.VFDevice{}).Info().Traits, (&netdev.NIC{}).Info().Traits}
	add := func(kind device.Kind, fields string) {
		manager := kind.Start(types.Node{Logger: slog.New(slog.DiscardHandler)})(nil)
		d, err := manager.Decode([]byte(`{"ifIndex":1,"mtu":1500,`+fields+`}`), device.ClaimStatus)
		require.NoError(t, err)
		all = append(all, device.InfoOf(d).Traits)
	}
	const mac = `,"mac":"02:00:00:00:00:01"`
	add(dummy.Kind(), `"name":"dummy0"`+mac)
	add(subinterface.Macvlan(nil, nil), `"name":"macvlan-a-0","of":"macvlan-a"`+mac)
	add(subinterface.IPvlan(nil, nil), `"name":"ipvlan-a-0","of":"ipvlan-a"`)
	add(subinterface.Bridge(nil, nil), `"name":"bridge-a-0","of":"bridge-a"`+mac)
	add(subinterface.IPoIB(nil), `"name":"ipoib-a-0","of":"ipoib-a"`)
	return all
}

func prepareVerdicts(t *testing.T, rule, sample string) string {
	const lan = `{"network":"lan"}`
	prepare := func(allowsMAC bool, class []string, options ...claimOption) string {
		f := newFixture(t, "a", "b")
		f.annotate("", "")
		f.Networks.ByName["lan"].AllowsChosenMAC = allowsMAC
		f.Networks.Rules["pool"] = rule
		f.Networks.Classes["class"] = class
		options = append(options, forPod("p"), with("net", "a"))
		if strings.HasPrefix(sample, `"bond"`) {
			options = append(options, with("net", "b"))
		}
		_, err := f.Prepare(t.Context(), newClaim("c", options...))
		return verdicts.Mark(err == nil)
	}
	set := verdicts.Object(sample)
	return prepare(false, nil, fromClaim(set)) +
		prepare(false, []string{lan}, fromClass(lan), fromClaim(set)) +
		prepare(true, []string{lan}, fromClass(lan), fromClaim(set)) +
		prepare(false, []string{set}, fromClass(set)) +
		prepare(false, []string{lan, set}, fromClass(lan), fromClass(set)) +
		prepare(false, []string{lan}, fromClass(lan), fromClass(set))
}

func classChangeVerdicts(t *testing.T, rule, sample string) string {
	keeps := func(had string, now map[string][]string) string {
		class, _ := (&claimtest.Networks{Classes: now}).GetClass(t.Context(), "class")
		return verdicts.Mark(classchange.Refused(rule, claimtest.Driver, [][]byte{[]byte(had)}, class) == nil)
	}
	const fixed = `"unchanged":1` // With this, the class has more than a claim could set.
	without, with := verdicts.Object(fixed), verdicts.Object(fixed, sample)
	return keeps(verdicts.Object(sample), nil) + keeps(with, map[string][]string{"class": {without}}) +
		keeps(without, map[string][]string{"class": {with}})
}

func pairVerdicts(t *testing.T, sample string) (row string) {
	pools := &claimtest.Networks{Rules: map[string]string{"pool": v2alpha1.ClaimsNetworkOnly}}
	for _, other := range verdicts.Typical() {
		config, err := types.ParseDeviceConfig([]byte(verdicts.Object(sample, other)))
		asked := admission.Asked{DeviceConfig: config, ByClaim: config}
		switch {
		case err != nil || config.CheckTogether() != nil:
			row += "."
		case admission.CheckPermission(t.Context(), pools, pools, claimtest.Driver, "pool", asked) != nil:
			row += "a"
		default:
			row += "Y"
		}
	}
	return row
}
