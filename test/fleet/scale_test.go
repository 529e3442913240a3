// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/hostnode"
)

var (
	rowPattern  = flag.String("rows", "", "A regular expression for the rows of BenchmarkScale, such as ^plugin/list")
	sizePattern = flag.String("sizes", "", "small or large, if BenchmarkScale is to run only one size")
)

// The small size has 100 nodes, 20 networks and 500 pods. Each input is multiplied by the size.
const small, large = 1, 10

const operatorUser = "system:serviceaccount:kube-system:operator"

// BenchmarkScale runs each interface on an input and on one ten times larger. README.md describes the method.
func BenchmarkScale(b *testing.B) {
	testenv.Privileged(b)
	t := &table{cells: map[rowKey]cost{}}
	defer t.print(os.Stdout)
	for _, size := range []int{small, large} {
		name := map[int]string{small: "small", large: "large"}[size]
		if *sizePattern != "" && *sizePattern != name {
			continue
		}
		b.Run("tenants-"+name, func(b *testing.B) { runTenants(b, t, size) })
		b.Run("cluster-"+name, func(b *testing.B) { runCluster(b, t, size) })
	}
}

// release is the directory with the programs of one build.
type release struct{ name, bin string }

// releases returns this build last, so that it can use what the other does not know.
func releases() []release {
	this := release{"this", filepath.Dir(*agentProgram)}
	if *otherAgent == "" {
		return []release{this}
	}
	return []release{{"other", filepath.Dir(*otherAgent)}, this}
}

func (r release) program(name string) string { return filepath.Join(r.bin, name) }

func isSelected(rows ...string) bool {
	return slices.ContainsFunc(rows, regexp.MustCompile(*rowPattern).MatchString)
}

// cost is what one program has used for a row.
type cost struct {
	wall, cpu time.Duration
	peakMiB   float64
	// requests counts API requests, and claimLists those that begin a list of claims.
	requests, claimLists int
	// beside divides a figure beside the row's tenant by the same figure without that tenant. It is 0 in other rows.
	beside float64
}

type rowKey struct {
	row, release string
	size         int
}

type table struct {
	order []rowKey
	cells map[rowKey]cost
}

func (t *table) add(row string, r release, size int, c cost) {
	key := rowKey{row, r.name, size}
	t.order = append(t.order, key)
	t.cells[key] = c
}

func (t *table) print(to io.Writer) {
	ratio := func(a, b float64) string {
		if a == 0 || b == 0 {
			return "-"
		}
		return fmt.Sprintf("%.2f", a/b)
	}
	firstOf := func(c rowKey) int { return slices.IndexFunc(t.order, func(o rowKey) bool { return o.row == c.row }) }
	w := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ROW\tSIZE\tBUILD\tWALL s\tCPU s\tMiB\tREQUESTS\tCLAIM LISTS\tBESIDE\tCPU/SMALL\tCPU/OTHER\tMiB/OTHER")
	for _, key := range slices.SortedStableFunc(slices.Values(t.order), func(a, b rowKey) int { return firstOf(a) - firstOf(b) }) {
		c := t.cells[key]
		smaller := cost{}
		other := cost{}
		if key.size == large {
			smaller = t.cells[rowKey{key.row, key.release, small}]
		}
		if key.release != "other" {
			other = t.cells[rowKey{key.row, "other", key.size}]
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%.3f\t%.3f\t%.0f\t%d\t%d\t%s\t%s\t%s\t%s\n", key.row, key.size, key.release,
			c.wall.Seconds(), c.cpu.Seconds(), c.peakMiB, c.requests, c.claimLists, ratio(c.beside, 1),
			ratio(c.cpu.Seconds(), smaller.cpu.Seconds()), ratio(c.cpu.Seconds(), other.cpu.Seconds()),
			ratio(c.peakMiB, other.peakMiB))
	}
	_ = w.Flush()
}

// audited runs the work, and counts the user's requests meanwhile.
func (c *cluster) audited(user string, work func()) (used cost) {
	log, err := os.Open(c.plane.AuditLog())
	require.NoError(c.tb, err)
	defer log.Close()
	_, err = log.Seek(0, io.SeekEnd)
	require.NoError(c.tb, err)
	began := time.Now()
	work()
	used.wall = time.Since(began)
	lines, err := io.ReadAll(log)
	require.NoError(c.tb, err)
	for line := range bytes.Lines(lines) {
		has := func(text string) bool { return bytes.Contains(line, []byte(text)) }
		if has(`"username":"` + user + `"`) {
			used.requests++
			if has(`"verb":"list"`) && has(`"resource":"resourceclaims"`) && !has("continue=") {
				used.claimLists++
			}
		}
	}
	return used
}

// measure is [cluster.audited] for a program that keeps running.
func (c *cluster) measure(pid int, user string, work func()) cost {
	before := runTime(c.tb, pid)
	used := c.audited(user, work)
	used.cpu = runTime(c.tb, pid) - before
	used.peakMiB = c.peakMiB(pid)
	return used
}

func (c *cluster) peakMiB(pid int) float64 {
	process, err := procfs.NewProc(pid)
	require.NoError(c.tb, err)
	status, err := process.NewStatus()
	require.NoError(c.tb, err)
	return float64(status.VmHWM) / (1 << 20)
}

// awaitQuiet returns after a second in which the process has used almost no CPU time.
func (c *cluster) awaitQuiet(pid int) {
	last := -time.Hour
	require.Eventually(c.tb, func() bool {
		before := last
		last = runTime(c.tb, pid)
		return last-before < 10*time.Millisecond
	}, patience, time.Second)
}

// replaceOperator runs the release's operator in a network namespace, which keeps its ports off the machine. It deletes
// the leases, so that the new operator need not wait for them to expire.
func (c *cluster) replaceOperator(r release, flags ...string) {
	require.NoError(c.tb, unix.Kill(c.operatorPID, unix.SIGKILL))
	c.deleteAll("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases")
	dir := hostnode.SocketDir(c.tb)
	c.operatorPID = hostnode.StartDaemon(c.tb, testenv.Command(c.tb, hostnode.NetNS(c.tb, c.adminConfig.Host), append([]string{
		r.program("cilium-operator"), "--enable-network-driver", "--network-driver-policies",
		"--k8s-kubeconfig-path=" + c.kubeconfig(operatorUser, ""), "--network-driver-agent-selector=",
		"--socket-path=" + filepath.Join(dir, "dbg.sock"), "--shell-sock-path=" + filepath.Join(dir, "shell.sock"),
	}, flags...)...))
}

// startScaleCluster starts a cluster with the CRDs of policies and NADs, and with the driver for macvlan interfaces.
func startScaleCluster(b *testing.B) *realDriver {
	c := startCluster(b)
	for _, file := range []string{
		"install/helm/cilium-network-driver/files/multinetworkpolicy-crd.yaml", "pkg/ndev/testdata/multus-crds.yaml",
	} {
		manifests, err := os.ReadFile(filepath.Join(repository, file))
		require.NoError(b, err)
		first, _, _ := bytes.Cut(manifests, []byte("\n---\n"))
		c.mustCreate("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "%s", first)
	}
	return c.installRealDriverWith(`{cidr: 172.16.0.0/20, ranges: [{from: 172.16.0.10, to: 172.16.15.250}]}`)
}

func (c *cluster) mustCreate(path, format string, args ...any) {
	c.tb.Helper()
	require.NoError(c.tb, c.create(path, fmt.Sprintf(format, args...)))
}

func (c *cluster) addNamespace(name string) {
	c.mustCreate("/api/v1/namespaces", `{metadata: {name: %s}}`, name)
}

const networksPath = customAPI + "/v2alpha1/ciliumnetworkdrivernetworks"

func (c *cluster) addNetwork(name, fields string) {
	c.mustCreate(networksPath,
		`{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: %s}, spec: {%s}}`, name, fields)
}

func policiesOf(namespace string) string {
	return "/apis/k8s.cni.cncf.io/v1beta1/namespaces/" + namespace + "/multi-networkpolicies"
}

// addPolicy lets the namespace's pods accept only the peers.
func (c *cluster) addPolicy(namespace, name, network, peers string) {
	c.mustCreate(policiesOf(namespace), `{apiVersion: k8s.cni.cncf.io/v1beta1, kind: MultiNetworkPolicy,
		metadata: {name: %s, annotations: {k8s.v1.cni.cncf.io/policy-for: %s}},
		spec: {podSelector: {}, ingress: [{from: [%s]}]}}`, name, network, peers)
}

// numbered formats a text with the high and the low byte of each number below n.
func numbered(n int, format string) (texts []string) {
	for i := range n {
		texts = append(texts, fmt.Sprintf(format, i>>8, i&0xff))
	}
	return texts
}
