// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package v2alpha1

import (
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
)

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
		require.Equal(t, ok, pciAddrFormat.validate(nil, text) == nil)
		_, ok = devicematch.ParsePCIID(text)
		require.Equal(t, ok, pciIDFormat.validate(nil, text) == nil)
	})
}

func TestTwoSpellingsAreDuplicates(t *testing.T) {
	filter := CiliumNetworkDriverDeviceFilter{
		PciAddrs: []string{"0000:0a:00.1", "0000:0a:00.2", "0A:00.1"}, VendorIDs: []string{"15B3", "0x15b3"},
	}
	errs := filter.validate(field.NewPath("filter"))
	require.Len(t, errs, 2)
	require.ErrorContains(t, errs[0], `filter.pciAddrs[2]: Invalid value: "0A:00.1": is the same as "0000:0a:00.1"`)
	require.ErrorContains(t, errs[1], `filter.vendorIDs[1]`)
}
