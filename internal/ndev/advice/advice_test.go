// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package advice

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSplit(t *testing.T) {
	for message, want := range map[string]Advice{
		"no server answered; check that one runs":       {"no server answered", "check that one runs"},
		"it is in use; one pod has it: give each a VF":  {"it is in use; one pod has it", "give each a VF"},
		`unknown field "x\"; run reboot"`:               {`unknown field "x\"; run reboot"`, "fallback"},
		"eth0 is down: ip link set eth0 up":             {"eth0 is down", "on the node, run: ip link set eth0 up"},
		"attach: add route: set the MTU: no such file":  {"attach: add route: set the MTU: no such file", "fallback"},
		"lan: check whether it is used: user not found": {"lan: check whether it is used: user not found", "fallback"},
	} {
		require.Equal(t, want, Split(message, "fallback"))
	}
}

func TestSimilar(t *testing.T) {
	require.Equal(t, "lan, a, b and 2 more", Similar("lann", []string{"a", "b", "c", "lan", "storage"}))
}
