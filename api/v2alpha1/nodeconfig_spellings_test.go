// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/crdvalidation"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
)

type deviceFilter = v2alpha1.CiliumNetworkDriverDeviceFilter

func withFilter(filter deviceFilter) *v2alpha1.CiliumNetworkDriverClusterConfig {
	config := &v2alpha1.CiliumNetworkDriverClusterConfig{}
	config.Spec.Spec.Pools = []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{PoolName: "a", Filter: &filter}}
	config.Spec.Spec.Default()
	return config
}

// FuzzSpellings checks that the schema accepts exactly the values that can match a device.
func FuzzSpellings(f *testing.F) {
	for _, seed := range []string{
		"0000:03:00.1", "3:0.1", "PCI@0000:0A:1F.7", "0000-03-00-1", "03:20.1", ":03:00.1", "pci-03:00.1", "03:00",
		"8086", "0X15B3", "0xe11", "e11", "0x", "0x08086",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, ok := devicematch.ParsePCIAddress(text)
		require.Equal(t, ok, crdvalidation.ClusterConfig(withFilter(deviceFilter{PciAddrs: []string{text}})) == nil)
		_, ok = devicematch.ParsePCIID(text)
		require.Equal(t, ok, crdvalidation.ClusterConfig(withFilter(deviceFilter{VendorIDs: []string{text}})) == nil)
	})
}

func TestTwoSpellingsAreDuplicates(t *testing.T) {
	filter := deviceFilter{
		PciAddrs: []string{"0000:0a:00.1", "0000:0a:00.2", "0A:00.1"}, VendorIDs: []string{"15B3", "0x15b3"},
	}
	errs := fieldErrors(t, withFilter(filter).Validate())
	require.Len(t, errs, 2)
	require.ErrorContains(t, errs[0], `filter.pciAddrs[2]: Invalid value: "0A:00.1": is the same as "0000:0a:00.1"`)
	require.ErrorContains(t, errs[1], `filter.vendorIDs[1]`)
}
