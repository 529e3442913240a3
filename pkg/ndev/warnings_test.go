// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"
)

func TestPolicyWarningReadsAsOne(t *testing.T) {
	var out strings.Builder
	warnings := plainWarnings{rest.NewWarningWriter(&out, rest.WarningWriterOptions{})}
	warnings.HandleWarningHeader(299, "", "Validation failed for ValidatingAdmissionPolicy 'a' with binding 'b': pods keep it")
	warnings.HandleWarningHeader(299, "", "Validation failed for ValidatingAdmissionPolicy "+
		"'cilium-network-driver-network-deletions' with binding 'b': the plugin has checked that itself")
	warnings.HandleWarningHeader(299, "", "unknown field")
	require.Equal(t, "Warning: pods keep it\nWarning: unknown field\n", out.String())
}
