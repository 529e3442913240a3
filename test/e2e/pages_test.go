// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/docs"
	"github.com/cilium/networkdriver/test/lab"
)

// The manual's LAN, and the nodes' own network that stands for it.
const manualLAN, labLAN = "192.168.1.", "10.88.0."

// settingPages install, change or remove the driver or the quick start's networks. Every other page must leave them
// as they are.
var settingPages = []string{
	"Documentation/installation/install.md", "Documentation/quickstart.md",
	"Documentation/operations/maintenance-and-backup.md", uninstallPage, "README.md",
}

// wantedOutput has what a block must print, by a part of its text, where the exit status does not show the result.
var wantedOutput = map[string]string{
	"kubectl exec guest":            `10\.88\.0\.53\n10\.30\.0\.53`,
	"ip address show lan":           `inet 10\.88\.0\.1\d\d/24`,
	"ip address show net1":          `inet 10\.88\.0\.1\d\d/24`,
	"ip address show bond0":         `inet 10\.77\.9\.\d+/24`,
	"wget -qO-":                     "Hello from server",
	"kubectl ndev --network":        `Attached +default/client +storage +10\.1\.0\.\d+/24 +ok`,
	"kubectl ndev connectivity":     "2 passed, 0 failed",
	"kubectl ndev pod client":       "Cause: .*no ResourceClaimTemplate storge",
	"cilium-dbg statedb\n":          `"networkdriver-dra-devices"`,
	"networkdriver-dra-allocations": `(?s)"inventory".*"Manager": "sr-iov".*"Pool": "sriov-pool".*"podIfName": "storage"`,
}

// listObjects prints what a page could leave behind for the next one.
const listObjects = `kubectl get -A -o name namespaces,deployments,deviceclasses,resourceclaimtemplates
kubectl get pods -o name
kubectl get ndcc,ndnet -o json | jq '.items[] | {name: .metadata.name, spec}'`

// TestPages reads the manual as a user would: it runs the blocks of all pages in one order on one cluster, and cleans up
// nothing between them. A page that fails does not stop the later ones.
func TestPages(t *testing.T) {
	walk, err := docs.Walk(repository)
	require.NoError(t, err)
	for text := range wantedOutput {
		require.True(t, slices.ContainsFunc(slices.Concat(walk...), func(b docs.Block) bool {
			return strings.Contains(b.Text, text)
		}), "no block has %q; update wantedOutput", text)
	}

	e := startWithoutDriver(t)
	e.needsKubernetes("1.36", "has no extended resources for DRA")

	for _, start := range []func(string, ...string) (*lab.Server, error){e.StartLANServer, e.StartDHCPServer} {
		server, err := start(e.TempDir())
		require.NoError(e, err)
		e.stopAtEnd(server)
	}
	e.supplyMDNSImage()
	for _, blocks := range walk {
		if page := blocks[0].File; page == dpdkGuide || page == rdmaGuide {
			continue // They need NICs that the quick start has not taken, and have their own tests.
		}
		if blocks[0].File == "README.md" { // The page before it has removed the driver.
			e.mustShell(installScript)
		}
		e.runSteps([]step{{path.Base(blocks[0].File), func(e *T) { e.runPage(blocks) }}})
	}
}

// runPage also runs the blocks after a failed one, because the last ones clean up for the next page.
func (e *T) runPage(blocks []docs.Block) {
	if !slices.Contains(settingPages, blocks[0].File) {
		before := e.mustShell(listObjects)
		defer func() {
			assert.Empty(e, cmp.Diff(before, e.mustShell(listObjects)), "the page must remove its examples")
		}()
	}
	for _, b := range blocks {
		out, ok := e.checkBlock(b)
		if !ok {
			continue
		}
		for text, want := range wantedOutput {
			if strings.Contains(b.Text, text) {
				assert.Regexp(e, want, out, b)
			}
		}
	}
}

// checkBlock runs a block and logs its output. If the block fails, so does the test, with the state of the pods.
func (e *T) checkBlock(b docs.Block) (out string, ok bool) {
	began := time.Now()
	out, err := e.runBlock(b)
	e.Logf("%s: %.1f s\n%s", b, time.Since(began).Seconds(), out)
	if !assert.NoError(e, err, "%s\n%s", b, b.Text) {
		pods, _ := e.Shell(e.ctx, repository, `kubectl get pods -A -o wide
for pod in $(kubectl get pods -o jsonpath='{.items[*].metadata.name}'); do
  kubectl ndev pod $pod -o wide || true; kubectl logs --tail=40 $pod || true
done`, nil)
		e.Log(pods)
	}
	return out, err == nil
}

func (e *T) runBlock(b docs.Block) (out string, err error) {
	script := strings.ReplaceAll(b.Text, manualLAN, labLAN)
	switch b.Mark {
	case docs.Apply:
		script = applying(script)
	case docs.OnNode:
		for _, n := range e.nodes {
			ofNode, err := n.Run(e.ctx, "set -e\n"+script)
			out += ofNode
			if err != nil {
				return out, err
			}
		}
		return out, nil
	}
	return e.Shell(e.ctx, repository, script, nil)
}
