// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/testutils/verdicts"
)

const verdictsLegend = `# Y is accepted. A sample that is not listed is refused in a DeviceClass. The groups of columns are:
# 1. A DeviceClass, a claim for one device, and a claim for two devices.
# 2. For a typical value: a DeviceClass that also has each of the earlier typical values.
`

// testVerdicts compares what the policy accepts with the record.
func (c *cluster) testVerdicts(t *testing.T) {
	mark := func(err error) string {
		if err != nil { // An expression that fails also denies the request, but with another message.
			require.ErrorContains(t, err, "denied request: parameters for the network driver: ")
		}
		return verdicts.Mark(err == nil)
	}
	class := func(fields ...string) string {
		return mark(c.createClass(t, v2alpha1.DefaultDriverName, verdicts.Object(fields...)))
	}
	claim := func(count int, sample string) string {
		return mark(c.ResourceV1().RESTClient().Post().Namespace("default").Resource("resourceclaims").
			Param("dryRun", "All").SetHeader("Content-Type", "application/json").Body(fmt.Appendf(nil,
			`{"metadata":{"name":"x"},"spec":{"devices":{
				"requests":[{"name":"net","exactly":{"deviceClassName":"net","count":%d}}],
				"config":[{"opaque":{"driver":%q,"parameters":{%s}}}]}}}`,
			count, v2alpha1.DefaultDriverName, sample)).Do(t.Context()).Error())
	}
	verdicts.Require(t, "testdata/verdicts.txt", verdictsLegend, func(sample string) string {
		row := class(sample)
		pairs := ""
		if row != verdicts.Mark(true) {
			return row
		}
		for _, other := range verdicts.Typical()[:max(0, slices.Index(verdicts.Typical(), sample))] {
			pairs += class(sample, other)
		}
		return fmt.Sprintf("%s%s%s %-19s", row, claim(1, sample), claim(2, sample), pairs)
	})
}
