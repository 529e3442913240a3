// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"sigs.k8s.io/yaml"
)

// TestRequestsStayInSync checks that each request has the fields that the API server would otherwise add. Requests are
// an atomic list, so Argo CD would show the object as OutOfSync after each sync.
func TestRequestsStayInSync(t *testing.T) {
	texts := map[any]string{}
	for _, b := range append(yamlBlocks(t, ""), yamlBlocks(t, Apply)...) {
		texts[b.String()] = b.Text
	}
	files, err := filepath.Glob(filepath.Join(root, "examples", "*.yaml"))
	require.NoError(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		texts[file] = string(text)
	}
	checked := 0
	for source, text := range texts {
		check := func(mode resourceapi.DeviceAllocationMode, count int64) {
			checked++
			assert.True(t, mode == resourceapi.DeviceAllocationModeAll || mode != "" && count > 0,
				"%s: set allocationMode and count in each request", source)
		}
		for document := range strings.SplitSeq(text, "\n---\n") {
			var claim resourceapi.ResourceClaim
			var template resourceapi.ResourceClaimTemplate
			if strings.Contains(document, "kind: ResourceClaim") {
				require.NoError(t, yaml.Unmarshal([]byte(document), &claim), source)
				require.NoError(t, yaml.Unmarshal([]byte(document), &template), source)
			}
			for _, r := range append(claim.Spec.Devices.Requests, template.Spec.Spec.Devices.Requests...) {
				if r.Exactly != nil {
					check(r.Exactly.AllocationMode, r.Exactly.Count)
				}
				for _, alternative := range r.FirstAvailable {
					check(alternative.AllocationMode, alternative.Count)
				}
			}
		}
	}
	require.NotZero(t, checked)
}
