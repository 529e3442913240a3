// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostfilter

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestLargeRulesetIsNotListedAtEachCheck(t *testing.T) {
	testenv.Privileged(t)
	netns := testenv.NetNS(t)
	nft := func(script string) {
		command := testenv.Command(t, netns, "nft", "-f", "-")
		command.Stdin = strings.NewReader(script)
		out, err := command.CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	var script strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&script, "add chain bridge t endpoint%d\n", i)
	}
	nft("add table bridge t\n" + script.String())
	synctest.Test(t, func(t *testing.T) {
		var hooks Hooks
		blocks := func() bool {
			rules, err := hooks.Open(netns, "", "")
			require.NoError(t, err)
			defer rules.Close()
			_, found := rules.Blocks(Flow{Bridge: "br0"})
			return found
		}
		const chain = "add chain bridge t c { type filter hook forward priority 0; policy %s; }"
		require.False(t, blocks())
		nft(fmt.Sprintf(chain, "drop"))
		require.False(t, blocks(), "only a list finds the new chain")
		time.Sleep(restPerThousand)
		require.True(t, blocks())
		for _, policy := range []string{"accept", "drop"} {
			nft(fmt.Sprintf(chain, policy))
			require.Equal(t, policy == "drop", blocks(), "a known chain is read at each check")
		}
		nft("delete chain bridge t c")
		require.False(t, blocks())
	})
}

// The agent passes no path, because it runs in the host's network namespace.
func TestEmptyPathIsTheCallersNamespace(t *testing.T) {
	testenv.Privileged(t)
	for policy, blocks := range map[string]bool{"drop": true, "accept": false} {
		netns := testenv.NetNS(t)
		out, err := testenv.Command(t, netns, "nft",
			"table bridge t { chain c { type filter hook forward priority 0; policy "+policy+"; }; }").CombinedOutput()
		require.NoError(t, err, "%s", out)
		rules, err := testenv.InNetNS(netns, func() (*Rules, error) { return new(Hooks).Open("", "", "") })
		require.NoError(t, err)
		_, found := rules.Blocks(Flow{Bridge: "br0"})
		rules.Close()
		require.Equal(t, blocks, found, policy)
	}
}

func TestUnreadableChainIsAnError(t *testing.T) {
	testenv.Privileged(t)
	netns := testenv.NetNS(t)
	out, err := testenv.Command(t, netns, "nft",
		"table bridge t { chain c { type filter hook forward priority 0; drop; }; }").CombinedOutput()
	require.NoError(t, err, "%s", out)
	noNamespace, err := os.Open(os.DevNull)
	require.NoError(t, err)
	defer noNamespace.Close()
	open := func() *Rules {
		rules, err := new(Hooks).Open(netns, "", "")
		require.NoError(t, err)
		t.Cleanup(rules.Close)
		return rules
	}

	rules := open()
	_, found := rules.Blocks(Flow{Bridge: "br0"})
	require.True(t, found)
	require.NoError(t, rules.Err())

	rules = open()
	rules.Close()
	rules.conn = &nftables.Conn{NetNS: int(noNamespace.Fd())}
	_, found = rules.Blocks(Flow{Bridge: "br0"})
	require.False(t, found, "a port is not reported on a guess")
	require.ErrorContains(t, rules.Err(), "read the chain c of the table t")
}
