// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bugreport

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

func TestSysfsTree(t *testing.T) {
	node := cardmodel.NewNode(t, cardmodel.MLX5Switchdev(), 2)
	names, files, _ := report(t, Params{Program: &agent{}, Links: links, Sysfs: node.Sysfs})
	require.NotContains(t, names, "bugreport/sysfs/0000-03-01.0.txt", "a VF is part of its PF's file")
	for _, line := range []string{
		"class = 0x020000\n", "sriov_numvfs\n", "net/rep1/phys_port_name = pf0vf1\n", "virtfn1 -> ", "virtfn1/driver -> ",
		"virtfn1/vendor = 0x15b3\n",
	} {
		require.Contains(t, "\n"+files["bugreport/sysfs/0000-03-00.0.txt"], "\n"+line)
	}
}

func TestRawVFTable(t *testing.T) {
	for _, card := range cardmodel.All() {
		var pf, withoutVFs Link
		message := cardmodel.NewNode(t, card, 2).PFMessage()
		require.NoError(t, pf.addVFs(message), card.Name)
		require.Len(t, pf.VFs, 2, card.Name)
		require.Equal(t, hex.EncodeToString(message), string(scrub([]byte(pf.RawVFTable))), card.Name)
		require.NoError(t, withoutVFs.addVFs(cardmodel.NewNode(t, card, 0).PFMessage()), card.Name)
		require.Zero(t, withoutVFs, card.Name)
	}
}
