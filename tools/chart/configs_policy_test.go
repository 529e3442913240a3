// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// testConfigsPolicy checks that configs can be written with the driver's CRDs, but not with Cilium's.
func (c *cluster) testConfigsPolicy(t *testing.T) {
	const (
		config = "{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriver%sConfig, metadata: {name: c}, spec: %s}"
		spec   = "{pools: [{name: p, filter: {}}]}"
	)
	write := func(kind, spec string) error {
		c.mapper.Reset()
		return c.apply(t, "", metav1.PatchOptions{DryRun: dryRun}, object(t, config, kind, spec))
	}
	c.install(t, enabled(), Options{})
	foreign, err := os.ReadFile("../../test/e2e/testdata/cilium-crds.yaml")
	require.NoError(t, err)
	require.NoError(t, c.apply(t, "", metav1.PatchOptions{Force: new(true)}, objects(t, foreign)...))
	waitDenied(t, func() error { return write("Node", spec) }, "--take-ownership")
	waitDenied(t, func() error { return write("Cluster", "{spec: "+spec+"}") }, "--take-ownership")

	c.install(t, enabled(), Options{})
	require.EventuallyWithT(t, func(collect *assert.CollectT) {
		for _, spec := range []string{spec, "{}"} {
			require.NoError(collect, write("Node", spec))
			require.NoError(collect, write("Cluster", "{spec: "+spec+"}"))
		}
	}, testTimeout, time.Second)
}
