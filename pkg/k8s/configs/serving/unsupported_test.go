// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
)

func TestDefaultRouteNeedsTheClustersRanges(t *testing.T) {
	for name, c := range map[string]struct {
		routing *v2alpha1.RoutingStatus
		list    string
		want    State
	}{
		"found":     {&v2alpha1.RoutingStatus{}, `{"complete": true}`, Serves},
		"not yet":   {&v2alpha1.RoutingStatus{}, "", Waiting},
		"unknown":   {&v2alpha1.RoutingStatus{}, "{}", Failed},
		"listed":    {&v2alpha1.RoutingStatus{HasClusterCIDRs: true}, "{}", Serves},
		"no report": {nil, "", Waiting},
	} {
		config := &nodeConfig{}
		config.Status.Routing = c.routing
		config.Annotations = map[string]string{clusterranges.Annotation: c.list}
		unsupported := UnsupportedOn(config)
		for _, spec := range []networkSpec{
			{Routes: []v2alpha1.NetworkRoute{{To: "0.0.0.0/0", Preferred: true}}},
			{SLAAC: &v2alpha1.NetworkSLAAC{DefaultRoute: true}},
		} {
			require.Equal(t, c.want, unsupported.Judge(&spec).State, name)
		}
		require.Zero(t, unsupported.Judge(&networkSpec{SLAAC: &v2alpha1.NetworkSLAAC{}}), name)
	}
}
