// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diff

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/pkg/clusterdevices/outdated"
	"github.com/cilium/networkdriver/pkg/ndev/networkreport"
	"github.com/cilium/networkdriver/pkg/ndev/provision"
)

func TestFixedAddressIsAcceptedOnlyWithSubnets(t *testing.T) {
	lost := outdated.Difference{Recreated: outdated.Fails, LosesFixedAddress: true}
	for _, test := range []struct {
		difference outdated.Difference
		fields     []string
		want       Verdict
	}{
		{lost, []string{"subnets"}, Safe},
		{lost, nil, Harmful},
		{outdated.Difference{Recreated: outdated.Fails}, []string{"subnets"}, Harmful},
	} {
		n := &Network{Name: "lan", Verdict: Safe, Fields: []string{"subnets"}}
		n.comparePods(nil, []networkreport.Pod{{Differences: outdated.List{test.difference}}})
		n.conclude(Acceptance{"lan": test.fields})
		require.Equal(t, test.want, n.Verdict, test)
	}
}

func TestRefusalOfDefaultCapabilitiesIsNamed(t *testing.T) {
	for spec, want := range map[string]string{
		"device: {podCapabilities: None}": "podCapabilities: None refuses NET_RAW",
		"policy: {mode: Strict}":          "Strict policy refuses NET_RAW",
		"device: {}":                      `^\[\]$`,
	} {
		r := provision.Review{After: &network{}}
		require.NoError(t, yaml.UnmarshalStrict([]byte(spec), &r.After.Spec))
		n := &Network{}
		n.compareCapabilities(r)
		require.Regexp(t, want, fmt.Sprint(n.Effects))
	}
}
