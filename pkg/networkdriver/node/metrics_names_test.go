// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package node

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
)

// descriptions is a registerer that keeps the text of all descriptions.
type descriptions struct {
	prometheus.Registerer
	text string
}

func (d *descriptions) Register(c prometheus.Collector) error {
	all := make(chan *prometheus.Desc, 100)
	c.Describe(all)
	for close(all); len(all) > 0; {
		d.text += fmt.Sprintln(<-all)
	}
	return nil
}

func TestMetricsNameTenantsOnlyOnRequest(t *testing.T) {
	const naming = `variableLabels: \{[^}]*\b(namespace|pod|claim|network)\b`
	registered := func(c wiring.Config) string {
		d := &descriptions{}
		_, err := registerMetrics(Params{Config: c, Metrics: d})
		require.NoError(t, err)
		return d.text
	}
	require.NotRegexp(t, naming, registered(wiring.DefaultConfig()))
	require.Regexp(t, naming, registered(wiring.Config{NetworkDriverNamesInMetrics: true}))
}
