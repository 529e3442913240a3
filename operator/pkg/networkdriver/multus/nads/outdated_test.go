// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
)

// withoutHostname stands for CRDs that lack a network's sendHostname.
type withoutHostname struct{}

func (withoutHostname) Omit(_ string, object runtime.Object) ([]string, error) {
	dhcp := object.(*network).Spec.DHCP
	if !dhcp.SendHostname {
		return nil, nil
	}
	stored := *dhcp
	stored.SendHostname = false
	object.(*network).Spec.DHCP = &stored
	return []string{"spec.dhcp.sendHostname"}, nil
}

// The wanted network must be one that the CRD can store, or the reconciler would never come to rest.
func TestOutdatedCRD(t *testing.T) {
	f := newFixture(t, false)
	f.put("red/lan", `"ipam": {"type": "dhcp", "provide": [{"option": "host-name", "fromArg": "K8S_POD_NAME"}]}`, "")
	require.True(t, f.converge()[0].Spec.DHCP.SendHostname)

	f.reconciler.crds = withoutHostname{}
	networks := f.converge()
	require.Len(t, networks, 1)
	require.False(t, networks[0].Spec.DHCP.SendHostname)
	require.Equal(t, 1, strings.Count(f.events["red/lan"], "lacks spec.dhcp.sendHostname until"), f.events["red/lan"])
}
