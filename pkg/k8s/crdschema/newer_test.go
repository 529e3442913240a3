// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package crdschema

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/k8s/crdschema/crdtest"
)

func released(t *testing.T) []definition {
	release, objects := crdtest.Previous(t, "../../..")
	require.Equal(t, release, previousRelease, "after a release, set previousRelease and empty newerFields")
	return definitionsOf(t, objects)
}

func TestEveryNewerFieldIsListed(t *testing.T) {
	types, err := kinds()
	require.NoError(t, err)
	previous := released(t)
	require.Len(t, previous, len(types), "a new kind makes the CRDs of the previous release unusable")
	var found []newerField
	for _, d := range previous {
		require.Equal(t, Version, d.Labels[VersionLabel])
		result := d.check(types[d.Spec.Names.Kind])
		assert.Empty(t, result.problem, "%s: decide what happens under the CRDs of %s, and add the field to newerFields",
			d.Spec.Names.Kind, previousRelease)
		for _, f := range result.absent {
			found = append(found, f.newerField)
		}
	}
	if !t.Failed() {
		require.ElementsMatch(t, newerFields, found, "newerFields has a field that is not new")
	}
}
