// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestMayUse(t *testing.T) {
	g := &Checker{}
	g.pods.specs = map[kubetypes.UID]spec{"user": {uses: []use{{claim: "c"}}}, "other": {uses: []use{{claim: "d"}}}, "none": {}}
	for pod, want := range map[kubetypes.UID]bool{"user": true, "other": false, "none": false, "unknown": true} {
		require.Equal(t, want, g.MayUse(types.Sandbox{PodUID: pod}, "c"), pod)
	}
}
