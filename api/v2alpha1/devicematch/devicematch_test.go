// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicematch

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPCIAddress(t *testing.T) {
	for _, text := range []string{
		"0000:0a:1f.1", "0000:0A:1F.1", "0a:1f.1", "a:1f.1", "00000000:0A:1F.1", "0000-0a-1f-1", "pci/0000:0a:1f.1",
		"pci@0000:0a:1f.1", "pci_0000_0a_1f_1", "PCI-0000:0a:1f.1",
	} {
		require.True(t, HasPCIAddress([]string{"0000:03:00.0", text}, "0000:0a:1f.1"), text)
		require.False(t, HasPCIAddress([]string{text}, "0001:0a:1f.1"), text)
		address, _ := ParsePCIAddress(text)
		require.Equal(t, "0000:0a:1f.1", address.String())
	}
	for _, text := range []string{"", "1", "00.1", "03:00", ":03:00.1", "03:20.1", "03:00.8", "100:00.1", "0:0:3:0.1"} {
		_, ok := ParsePCIAddress(text)
		require.False(t, ok, text)
	}
}

func TestPCIID(t *testing.T) {
	for _, text := range []string{"0x0e11", "0X0E11", "0E11", "0xe11"} {
		require.True(t, HasPCIID([]string{text}, "0x0e11"), text)
		require.False(t, HasPCIID([]string{text}, "0x1e11"), text)
	}
	for _, text := range []string{"", "0x", "e11", "32902", "0x08086", "+e11", "8086:10ca"} {
		_, ok := ParsePCIID(text)
		require.False(t, ok, text)
	}
}

func TestDriver(t *testing.T) {
	require.True(t, HasDriver([]string{"vfio_pci"}, "vfio-pci"))
	require.False(t, HasDriver([]string{"igb"}, "igbvf"))
}

func TestVFs(t *testing.T) {
	for _, test := range []struct {
		value, pf string
		want      []int
		err       string
	}{
		{value: "ens1f0", pf: "ens1f0", want: []int{0, 1, 2, 3, 4}},
		{value: "ens1f0#1-3", pf: "ens1f0", want: []int{1, 2, 3}},
		{value: "ens1f0#4,0,2-2", pf: "ens1f0", want: []int{0, 2, 4}},
		{value: "ens1f0#0-3", pf: "ens1f1"},
		{value: "a#1", pf: "a#1", want: []int{0, 1, 2, 3, 4}},
		{value: "a#1#2", pf: "a#1", want: []int{2}},
		{value: "ens1f0#3-0", pf: "ens1f0", err: "write 0-3"},
		{value: "ens1f0#", pf: "ens1f0", err: "ens1f0#0,2-7"},
		{value: "ens1f0#0,1-", pf: "ens1f0", err: `"1-" is not`},
	} {
		var got []int
		for index := range 5 {
			if HasVF([]string{test.value}, index, func(name string) bool { return name == test.pf }) {
				got = append(got, index)
			}
		}
		require.Equal(t, test.want, got, test.value)
		if _, _, err := SplitVFs(test.value); test.err != "" {
			require.ErrorContains(t, err, test.err)
		}
	}
}
