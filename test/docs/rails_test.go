// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package docs

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// The guide's complete example fits on one page, and passes the checks that the API server leaves to the driver.
func TestEightRails(t *testing.T) {
	_, example, _ := strings.Cut(readFile(t, "examples/gpu-rails.yaml"), "never run.\n")
	require.LessOrEqual(t, strings.Count(example, "\n"), 80)
	var network v2alpha1.CiliumNetworkDriverNetwork
	require.NoError(t, yaml.UnmarshalStrict([]byte(strings.Split(example, "---\n")[1]), &network))
	require.NoError(t, network.Validate())
	require.Len(t, network.Spec.Rails, 8)
}
