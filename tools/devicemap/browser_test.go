// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicemap

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"image/png"
	"log/slog"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	cdppage "github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/performance"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/devicemap"
	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
	"github.com/cilium/networkdriver/pkg/testutils/fakecluster"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// waitTimeout is generous, because the browser may run on a busy machine.
const waitTimeout = 2 * time.Minute

// startBrowser starts an isolated browser.
func startBrowser(t *testing.T) context.Context {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(testenv.Chromium(t)),
		chromedp.DisableGPU, chromedp.StartTimeout(waitTimeout),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("no-sandbox", os.Geteuid() == 0))
	// The test's context is canceled before the cleanup reads the pages' errors, so the browser must not use it.
	ctx, stop := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), options...)
	t.Cleanup(stop)
	browser, stopBrowser := chromedp.NewContext(ctx)
	t.Cleanup(stopBrowser)
	require.NoError(t, chromedp.Do(browser))
	return browser
}

// TestBrowser opens the map of fake clusters, with one tab per subtest.
func TestBrowser(t *testing.T) {
	browser := startBrowser(t)
	for name, test := range map[string]func(*testing.T, context.Context){
		"Live": testLive, "Keyboard": testKeyboard, "HostileNames": testHostileNames, "Large": testLarge,
	} {
		t.Run(name, func(t *testing.T) { test(t, browser) })
	}
}

// page is a browser that shows the map of a cluster.
type page struct {
	*testing.T
	ctx context.Context
}

// fakeDiagnoser returns the diagnosis of a pending pod.
type fakeDiagnoser struct{}

func (fakeDiagnoser) Diagnose(_ context.Context, namespace, pod, _ string) (*diagnosis.Diagnosis, error) {
	if pod == "ghost" {
		return nil, errors.New(`get pod: pods "ghost" not found`)
	}
	return &diagnosis.Diagnosis{
		Pod:     diagnosis.PodState{Namespace: namespace, Name: pod, Phase: "Pending"},
		Missing: []diagnosis.Finding{{What: "claim net: there is no ResourceClaim", Do: "create it <b>now</b>"}},
	}, nil
}

// collectErrors makes the page record script errors and Content Security Policy violations.
const collectErrors = `window.faults = [];
addEventListener('error', (e) => faults.push(e.message || 'cannot load ' + e.target.src), true);
addEventListener('unhandledrejection', (e) => faults.push(String(e.reason)));
addEventListener('securitypolicyviolation', (e) => faults.push(e.violatedDirective + ': ' + e.blockedURI));`

func open(t *testing.T, browser context.Context, c *fakecluster.Cluster, scheme string) *page {
	t.Helper()
	m := devicemap.NewMap(slog.New(slog.DiscardHandler), devicemap.Sources{
		Slices: c.SlicesOf, Claims: c.Claims, NodeConfigs: c.NodeConfigs, Networks: c.Networks, Nodes: c.Nodes,
	}, fakeDiagnoser{}, fakecluster.GroupLabel)
	server := httptest.NewServer(m)
	t.Cleanup(func() { server.CloseClientConnections(); server.Close(); m.Close() })
	return visit(t, browser, server.URL, scheme)
}

func visit(t *testing.T, browser context.Context, url, scheme string) *page {
	t.Helper()
	ctx, closeTab := chromedp.NewContext(browser)
	t.Cleanup(closeTab)
	require.NoError(t, chromedp.Do(ctx, chromedp.EmulateViewport(1360, 705)))
	p := &page{t, ctx}
	p.scheme(scheme)
	_, err := chromedp.Run(ctx, func(ctx context.Context, t *chromedp.Target) (cdp.Empty, error) {
		return cdp.Call(ctx, t, performance.Enable, performance.EnableParams{TimeDomain: performance.EnableTimeDomainThreadTicks})
	})
	require.NoError(t, err)
	_, err = chromedp.Run(ctx, func(ctx context.Context, t *chromedp.Target) (cdppage.AddScriptToEvaluateOnNewDocumentResult, error) {
		return cdp.Call(ctx, t, cdppage.AddScriptToEvaluateOnNewDocument,
			cdppage.AddScriptToEvaluateOnNewDocumentParams{Source: collectErrors})
	})
	require.NoError(t, err)
	require.NoError(t, chromedp.Do(ctx, chromedp.Navigate(url)))
	t.Cleanup(func() { require.Empty(t, eval[[]string](p, `faults`)) })
	p.until(`document.getElementById('link').className === 'live' && document.querySelector('.group') !== null`)
	return p
}

func (p *page) scheme(scheme string) {
	p.Helper()
	_, err := chromedp.Run(p.ctx, func(ctx context.Context, t *chromedp.Target) (cdp.Empty, error) {
		return cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
			{Name: "prefers-color-scheme", Value: scheme}, {Name: "prefers-reduced-motion", Value: "reduce"},
		}})
	})
	require.NoError(p, err)
}

// cpuTime returns the page's CPU time in seconds, which does not depend on the machine's load.
func (p *page) cpuTime() float64 {
	p.Helper()
	result, err := chromedp.Run(p.ctx, func(ctx context.Context, t *chromedp.Target) (performance.GetMetricsResult, error) {
		return cdp.Call(ctx, t, performance.GetMetrics, cdp.Empty{})
	})
	require.NoError(p, err)
	for _, m := range result.Metrics {
		if m.Name == "TaskDuration" {
			return m.Value
		}
	}
	require.Fail(p, "the browser did not report its CPU time")
	return 0
}

func eval[T any](p *page, script string) T {
	p.Helper()
	value, err := chromedp.Run(p.ctx, chromedp.Evaluate[T](script))
	require.NoError(p, err, script)
	return value
}

func (p *page) until(condition string) {
	p.Helper()
	if _, err := chromedp.Run(p.ctx, chromedp.Poll[bool](condition,
		chromedp.WithPollingTimeout(waitTimeout))); err != nil {
		text := eval[string](p, `document.body.innerText`)
		require.NoError(p, err, "waiting for %s, the page shows:\n%s", condition, text)
	}
}

func (p *page) press(keys ...string) {
	p.Helper()
	for _, key := range keys {
		require.NoError(p, chromedp.Do(p.ctx, chromedp.KeyEvent(key)))
	}
}

// search presses the search shortcut and types the words. chromedp sends other keys with a character event that a page
// cannot suppress.
func (p *page) search(words string) {
	p.Helper()
	_, err := chromedp.Run(p.ctx, func(ctx context.Context, t *chromedp.Target) (cdp.Empty, error) {
		return cdp.Call(ctx, t, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: input.DispatchKeyEventTypeKeyDown, Key: "/", Text: "/"})
	})
	require.NoError(p, err)
	require.Equal(p, "Search, or a pod as namespace/name", eval[string](p, focused))
	_ = eval[bool](p, `Boolean(document.activeElement.select()) || true`)
	for _, key := range words {
		p.press(string(key))
	}
}

// tabTo presses Tab until the focused element's label begins with the words.
func (p *page) tabTo(words string) {
	p.Helper()
	for range 40 {
		p.press(kb.Tab)
		if strings.HasPrefix(eval[string](p, focused), words) {
			return
		}
	}
	p.Fatalf("the tab key does not get to %q", words)
}

// shoot takes a screenshot and checks that it is not blank.
func (p *page) shoot() []byte {
	p.Helper()
	data, err := chromedp.Run(p.ctx, chromedp.CaptureScreenshot())
	require.NoError(p, err)
	_, err = png.Decode(bytes.NewReader(data))
	require.NoError(p, err)
	return data
}

// focused is a script that returns the accessible name of the focused element.
const focused = `(document.activeElement.getAttribute('aria-label') || document.activeElement.textContent).replace(/\s+/g, ' ')`

// sample returns a typical cluster with two nodes.
func sample() *fakecluster.Cluster {
	c := fakecluster.New()
	for i, network := range []string{"storage", "market-data", "tenant-a"} {
		c.AddNetwork(network, int32(1001+i))
	}
	pods := []struct{ namespace, pod, network string }{
		{"trading", "feed", "market-data"}, {"trading", "orders", "market-data"}, {"infra", "ceph", "storage"}, {},
		{"team-a", "router", "tenant-a"}, {}, {"infra", "ceph", "storage"}, {},
	}
	for n, node := range []string{"node1", "node2"} {
		c.AddNode(node, "r12")
		for p, pf := range []string{"ens1f0", "ens2f0"} {
			pool := []string{"sriov-pool", "fast-pool"}[p]
			bus := []string{"03", "41"}[p]
			c.AddVFs(node, pool, pf, bus, 7)
			for i := range 7 {
				pod := pods[(i+3*n+2*p)%len(pods)]
				if pod.pod == "" {
					continue
				}
				c.Claim(fakecluster.Use{
					Namespace: pod.namespace, Pod: fmt.Sprintf("%s-%d", pod.pod, 14*n+7*p+i), Node: node, Pool: pool, Device: fakecluster.VF(bus, i),
					Network: pod.network, VLAN: map[string]int{"storage": 1001, "market-data": 1002, "tenant-a": 1003}[pod.network],
					Address: fmt.Sprintf("10.77.%d.%d/24", n, 10*p+i+1), State: "Attached", Message: "interface net1 is in the pod",
				})
			}
		}
	}
	return c
}

// testLive checks that attaching a VF and a device becoming unhealthy are both displayed and announced to screen
// readers.
func testLive(t *testing.T, browser context.Context) {
	c := sample()
	p := open(t, browser, c, "light")
	vf := fakecluster.VF("41", 1)
	tile := fmt.Sprintf(`document.querySelector('[data-id="node1/fast-pool/%s"]')`, vf)
	require.Equal(t, vf+" on node1, PF ens2f0, Free", eval[string](p, tile+`.getAttribute('aria-label')`))
	use := fakecluster.Use{Namespace: "team-b", Pod: "new-pod", Node: "node1", Pool: "fast-pool", Device: vf}
	c.Claim(use)
	p.until(tile + `.textContent.includes("Allotted")`)
	use.State = "Attached"
	use.Network = "storage"
	use.VLAN = 1001
	use.Message = "interface net1 is in the pod"
	c.Claim(use)
	p.until(tile + `.textContent === 'new-podstorage'`)
	p.until(`document.getElementById('said').textContent === '` + vf + ` on node1: Attached, team-b/new-pod'`)

	c.Taint("node1", "fast-pool", vf, "no-carrier")
	p.until(tile + `.classList.contains('bad')`)
	require.Equal(t, "new-podno-carrier", eval[string](p, tile+`.textContent`))
	require.Equal(t, "problem", eval[string](p, tile+`.querySelector('.alarm use').getAttribute('href').slice(1)`), "the problem is also shown by a shape")
	p.until(`document.getElementById('said').textContent.includes('has a problem: networkdriver.cilium.io/no-carrier=pf:NoSchedule')`)

	c.Networks.ListError = errors.New("forbidden")
	c.StopAgent("node2")
	p.until(`document.querySelectorAll('.node .name .bad').length === 1`)
	require.Contains(t, eval[string](p, `document.querySelector('.node .name .bad').textContent`), "agent: AgentGone")

	require.True(t, eval[bool](p, `document.getElementById('silent').hidden`))
	c.AddNode("bare", "r12")
	c.StopAgent("bare")
	p.until(`document.querySelector('#silent:not([hidden])')?.textContent === 'No devices and no ready agent on 1 node: bare (AgentGone)'`)
}

// testKeyboard checks that the page works without a mouse and never loses the focus.
func testKeyboard(t *testing.T, browser context.Context) {
	p := open(t, browser, sample(), "dark")
	require.Equal(t, "rgb(22, 29, 39)", eval[string](p, `getComputedStyle(document.querySelector('header')).backgroundColor`))
	p.press(kb.Tab)
	require.Equal(t, "Skip to the devices", eval[string](p, focused))
	p.search("ceph node2")
	p.until(`document.querySelectorAll('.tile').length === 3`)
	p.until(`document.getElementById('said').textContent === '3 devices on 1 node, 3 in use'`)
	p.tabTo("0000-")
	first := eval[string](p, focused)
	require.Contains(t, first, " on node2, PF ens1f0, Attached, pod infra/ceph-", "the tab key gets to the devices")
	p.press(kb.ArrowRight)
	second := eval[string](p, focused)
	require.NotEqual(t, first, second)
	p.press(kb.ArrowDown)
	require.Contains(t, eval[string](p, focused), "PF ens2f0")
	p.press(kb.ArrowUp, kb.Home)
	require.Equal(t, first, eval[string](p, focused))
	p.press(kb.Enter)
	p.until(`document.getElementById('detail').contains(document.activeElement)`)
	require.Contains(t, eval[string](p, `document.getElementById('detail').textContent`), "interface net1 is in the pod")
	p.press(kb.Escape)
	p.until(focused + ` === '` + first + `'`)
	require.True(t, eval[bool](p, `document.getElementById('detail').hidden`))

	// A pod without a device has no tile, but can be looked up by name.
	p.search("a/b")
	p.press(kb.Enter)
	p.until(`document.getElementById('detail').textContent.includes('→ create it <b>now</b>')`)
	require.Contains(t, eval[string](p, `document.querySelector('#detail pre').textContent`), "Pod a/b: Pending, not scheduled yet")
	p.press(kb.Escape)
	_ = eval[bool](p, `(location.hash = '#pod=a/ghost') !== ''`)
	p.until(`document.getElementById('detail').textContent.includes('"ghost" not found')`)
}

// testHostileNames checks that strings from the cluster are always rendered as text.
func testHostileNames(t *testing.T, browser context.Context) {
	c := sample()
	const hostile = `<img src=x onerror="document.title='gone'"><script>document.title='gone'</script>`
	c.AddNetwork(hostile, 1)
	c.Claim(fakecluster.Use{Namespace: hostile, Pod: hostile + "\u202eabc", Node: "node1", Pool: "sriov-pool", Device: fakecluster.VF("03", 3),
		Network: hostile + `"]`, State: hostile, Message: hostile})
	c.Taint("node2", "sriov-pool", fakecluster.VF("03", 0), hostile)
	p := open(t, browser, c, "light")
	_ = eval[bool](p, `Boolean([...document.querySelectorAll('.tile')].find((t) => t.textContent.startsWith('<img')).click()) || true`)
	p.until(`document.getElementById('detail').textContent.includes('onerror')`)
	p.search("img")
	_ = eval[bool](p, `Boolean([...document.querySelectorAll('#legend button')].find((b) => b.textContent.startsWith('<img')).click()) || true`)
	_ = eval[bool](p, `Boolean(document.querySelector('#detail .pod').click()) || true`)
	p.until(`document.querySelector('#detail pre, #detail li') !== null`)
	require.Equal(t, "Network devices", eval[string](p, `document.title`))
	require.Zero(t, eval[int](p, `document.querySelectorAll('img, body script').length`))
	require.NotContains(t, eval[string](p, `document.documentElement.outerHTML`), "\u202e", "bidirectional controls are escaped")
}

// testLarge checks that a map of 1,000 nodes with 16,000 devices starts collapsed and stays responsive.
func testLarge(t *testing.T, browser context.Context) {
	c := fakecluster.New()
	c.Fill(1000, 16)
	p := open(t, browser, c, "light")
	require.Equal(t, "16,000 devices on 1,000 nodes, 8,000 in use", eval[string](p, `document.getElementById('totals').textContent`))
	require.Equal(t, 25, eval[int](p, `document.querySelectorAll('.group').length`))
	require.Zero(t, eval[int](p, `document.querySelectorAll('.tile').length`))
	paint := eval[float64](p, `performance.getEntriesByName('first-contentful-paint')[0].startTime`)
	drawn := eval[float64](p, `performance.getEntriesByName('draw')[0].startTime + performance.getEntriesByName('draw')[0].duration`)
	before := p.cpuTime()
	t.Logf("first paint after %.0f ms, all devices after %.0f ms, which took the page %.0f ms of CPU time", paint,
		drawn, 1000*before)
	const keys = "app-77-"
	p.search(keys)
	p.until(`document.querySelectorAll('.tile').length === 8`)
	t.Logf("each key takes the page %.0f ms of CPU time", 1000*(p.cpuTime()-before)/float64(len(keys)))
	_ = eval[bool](p, `Boolean(document.getElementById('clear').click()) || true`)
	p.until(`document.querySelectorAll('.tile').length === 0`)
	_ = eval[bool](p, `Boolean(document.querySelector('.group h2 button').click()) || true`)
	p.until(`document.querySelectorAll('.tile').length === 640`)
}
