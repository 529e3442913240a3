// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicemap

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// screenshotEnv names the file for the screenshot that the README and the documentation show.
const screenshotEnv = "NETWORKDRIVER_MAP_SCREENSHOT"

// TestLab uses only the keyboard to visit every view of the map of two real nodes, while pods get their devices and a
// link goes down. TestChart in test/e2e runs it, with the chart installed and the operator's port forwarded.
func TestLab(t *testing.T) {
	l, err := lab.Open(lab.Options{State: testenv.LabUp(t)})
	require.NoError(t, err)
	cluster, err := deploy.Connect(l)
	require.NoError(t, err)
	user := func(script string) string {
		t.Helper()
		out, err := cluster.Shell(t.Context(), "../..", script, nil)
		require.NoError(t, err, out)
		return out
	}
	p := visit(t, startBrowser(t), "http://localhost:12200/", "light")
	shows := func(id, text string) {
		t.Helper()
		p.until(fmt.Sprintf(`document.getElementById(%q).textContent.includes(%q)`, id, text))
	}
	shows("totals", "11 devices on 2 nodes, 0 in use")

	const examples = " -f examples/networks.yaml -f examples/pods-network.yaml -f examples/pod-dummy.yaml"
	user("kubectl apply" + examples)
	const tile = `document.querySelector('.tile[aria-label*="pod default/server"]')`
	p.until(tile + `?.textContent === 'serversan'`)
	user("kubectl wait --for=condition=Ready --timeout=3m pods --all")
	shows("legend", "Attached4")
	shows("legend", "san · VLAN 1001")

	// Typing the first letters of an option selects it.
	p.search("")
	for _, filter := range []struct{ id, keys, totals string }{
		{"namespace", "d", "4 devices"}, {"pool", "f", "3 devices on 1 node, 1 in use"}, {"network", "s", "2 devices"}, {"state", "F", "7 devices"},
	} {
		p.press(kb.Tab)
		require.Equal(t, filter.id, eval[string](p, `document.activeElement.id`))
		p.press(filter.keys)
		shows("totals", filter.totals)
		p.press(kb.Home)
		shows("totals", "11 devices")
	}
	p.press(kb.Tab)
	for _, groups := range []string{"fast-net,sriov-pool", "no network,not in use,san,VLAN 1002", "All nodes"} {
		p.until(`[...document.querySelectorAll('.group h2 .name')].map((n) => n.textContent).join() === '` + groups + `'`)
		p.press(kb.ArrowDown)
	}
	p.press(kb.Home)

	p.scheme("dark")
	require.Equal(t, "rgb(22, 29, 39)", eval[string](p, `getComputedStyle(document.querySelector('header')).backgroundColor`))
	p.search("10.77.1.10")
	shows("totals", "1 device on 1 node")
	p.tabTo("0000-")
	p.press(kb.Enter)
	shows("detail", "interface sriov0 is in the pod")
	p.tabTo("Diagnose pod default/server")
	p.press(kb.Enter)
	shows("detail", "Nothing is missing.")
	// The rest of the output changes over time.
	diagnosis, _, _ := strings.Cut(user("kubectl ndev pod default/server -o wide"), "Network san")
	shows("detail", diagnosis)
	p.tabTo("0000-")
	p.press(kb.Enter)
	shows("detail", "On the host")
	p.search(kb.Backspace)
	shows("totals", "11 devices")

	p.scheme("light")
	node := l.Node(eval[string](p, tile+`.dataset.id.split('/')[0]`))
	carrier := func(up bool) { require.NoError(t, node.SetCarrier(context.WithoutCancel(t.Context()), lab.Uplink, up)) }
	defer carrier(true)
	carrier(false)
	p.until(tile + `.textContent === 'serverno-carrier'`)
	shows("detail", "has no carrier; to fix it: check the cable and the switch")
	shows("legend", "with a problem4")
	if file := os.Getenv(screenshotEnv); file != "" {
		require.NoError(t, os.WriteFile(file, p.shoot(), 0o644))
	}
	carrier(true)
	p.until(`document.querySelector('.tile.bad') === null`)
	require.True(t, eval[bool](p, `document.getElementById('unread').hidden`), "the operator may read all that it shows")

	user("kubectl delete" + examples)
	shows("totals", "11 devices on 2 nodes, 0 in use")
}
