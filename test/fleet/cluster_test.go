// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apiextensionsclient "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/crds"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/hostnode"
	"github.com/cilium/networkdriver/test/lab"
)

const (
	// patience is how long a benchmark waits for a condition, and tick is how often it checks.
	patience, tick = 10 * time.Minute, 100 * time.Millisecond
	repository     = "../.."
	// network is the name of the only network.
	network = "storage"
	// agentUser is subject to API Priority and Fairness like the agents' service account.
	agentUser = "system:serviceaccount:kube-system:agent"
	// customAPI is the path of the driver's resources and of CiliumNodes, without the version.
	customAPI = "/apis/" + v2alpha1.GroupName
)

// cluster is a real API server with the real operator.
type cluster struct {
	tb          testing.TB
	plane       *lab.ControlPlane
	admin       *kubernetes.Clientset
	adminConfig *rest.Config
	agentConfig *rest.Config
	operatorPID int
}

// startCluster starts the API server. The driver is not installed before [cluster.install].
func startCluster(tb testing.TB) *cluster {
	plane, err := lab.StartControlPlane(tb.Context(),
		lab.ControlPlaneOptions{Dir: tb.TempDir(), Bin: []string{testenv.KubeBin(tb)}})
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, plane.Stop()) })
	c := &cluster{tb: tb, plane: plane}
	c.adminConfig, err = plane.RESTConfig()
	require.NoError(tb, err)
	c.admin = newClientset(tb, c.adminConfig, -1, 0)
	c.agentConfig, err = plane.UserRESTConfig(agentUser, "system:serviceaccounts")
	require.NoError(tb, err)
	return c
}

func newClientset(tb testing.TB, config *rest.Config, qps float32, burst int) *kubernetes.Clientset {
	config = rest.CopyConfig(config)
	config.ContentType = runtime.ContentTypeProtobuf
	config.QPS = qps
	config.Burst = burst
	clientset, err := kubernetes.NewForConfig(config)
	require.NoError(tb, err)
	return clientset
}

// install installs the driver with one pool on every node and one network, and waits until the operator has checked
// that network.
func (c *cluster) install(networkFields string) {
	c.installWith(`{sriov: {enabled: true}}`, networkFields)
}

// installWith is [cluster.install] with the given device managers.
func (c *cluster) installWith(managers, networkFields string) {
	installer, err := apiextensionsclient.NewForConfig(c.adminConfig)
	require.NoError(c.tb, err)
	ciliumNodes, err := os.ReadFile(repository + "/install/kubernetes/ciliumnode-crd.yaml")
	require.NoError(c.tb, err)
	require.NoError(c.tb, c.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", string(ciliumNodes)))
	require.NoError(c.tb, crds.Install(c.tb.Context(), installer))
	require.NoError(c.tb, c.create("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", fmt.Sprintf(
		`{metadata: {name: agent}, roleRef: {kind: ClusterRole, name: cluster-admin}, subjects: [{kind: User, name: %q}]}`,
		agentUser)))
	const object = `{apiVersion: cilium.io/v2alpha1, kind: %s, metadata: {name: %s}, spec: %s}`
	require.NoError(c.tb, c.create(customAPI+"/v2alpha1/"+v2alpha1.ClusterConfigResource, fmt.Sprintf(object,
		v2alpha1.ClusterConfigKind, "all",
		`{spec: {deviceManagerConfigs: `+managers+`, pools: [{name: pool, filter: {}}]}}`)))
	require.NoError(c.tb, c.create(customAPI+"/v2alpha1/"+v2alpha1.NetworkResource, fmt.Sprintf(object,
		v2alpha1.NetworkKind, network, `{namespaceSelector: {}, `+networkFields+`}`)))
	c.startOperator()
	c.awaitNetwork(func(n *v2alpha1.CiliumNetworkDriverNetwork) bool { return n.Status.ObservedGeneration == n.Generation })
}

// create creates an object from YAML.
func (c *cluster) create(path, manifest string) error {
	body, err := yaml.YAMLToJSON([]byte(manifest))
	if err != nil {
		return err
	}
	return c.admin.RESTClient().Post().AbsPath(path).SetHeader("Content-Type", runtime.ContentTypeJSON).Body(body).
		Do(c.tb.Context()).Error()
}

// deleteAll deletes the objects of a collection.
func (c *cluster) deleteAll(path string) {
	require.NoError(c.tb, c.admin.RESTClient().Delete().AbsPath(path).Param("gracePeriodSeconds", "0").
		Do(c.tb.Context()).Error())
}

// addNode creates a Node and its CiliumNode.
func (c *cluster) addNode(name string) error {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
	if _, err := c.admin.CoreV1().Nodes().Create(c.tb.Context(), node, metav1.CreateOptions{}); err != nil {
		return err
	}
	return c.create(customAPI+"/v2/ciliumnodes",
		fmt.Sprintf(`{apiVersion: cilium.io/v2, kind: CiliumNode, metadata: {name: %s}, spec: {}}`, name))
}

// startOperator runs the operator, as a process of its own so that its memory can be read.
func (c *cluster) startOperator() {
	dir := hostnode.SocketDir(c.tb)
	program := filepath.Join(filepath.Dir(*agentProgram), "cilium-operator")
	if *agentProgram == "" {
		program = build(c.tb, repository, "./cmd/cilium-operator")
	}
	c.operatorPID = hostnode.StartDaemon(c.tb, exec.CommandContext(c.tb.Context(), program,
		"--enable-network-driver", "--k8s-kubeconfig-path="+c.plane.Kubeconfig(),
		"--socket-path="+filepath.Join(dir, "dbg.sock"), "--shell-sock-path="+filepath.Join(dir, "shell.sock"),
		"--network-driver-agent-selector=")) // the agents have no pods
}

// build builds a program of the module in dir, and returns its path.
func build(tb testing.TB, dir, pkg string) string {
	program := filepath.Join(hostnode.SocketDir(tb), filepath.Base(pkg))
	command := exec.CommandContext(tb.Context(), "go", "build", "-ldflags=-s -w", "-o", program, pkg)
	command.Dir = dir
	out, err := command.CombinedOutput()
	require.NoError(tb, err, "%s", out)
	return program
}

func (c *cluster) awaitNetwork(is func(*v2alpha1.CiliumNetworkDriverNetwork) bool) {
	c.tb.Helper()
	require.Eventually(c.tb, func() bool {
		var n v2alpha1.CiliumNetworkDriverNetwork
		body, err := c.admin.RESTClient().Get().AbsPath(customAPI, "v2alpha1", v2alpha1.NetworkResource, network).
			DoRaw(c.tb.Context())
		return err == nil && yaml.Unmarshal(body, &n) == nil && is(&n)
	}, patience, 5*tick)
}

// awaitUsed waits until the operator has counted that many addresses.
func (c *cluster) awaitUsed(addresses int) {
	c.tb.Helper()
	c.awaitNetwork(func(n *v2alpha1.CiliumNetworkDriverNetwork) bool { return n.Status.UsedAddresses == int64(addresses) })
}

func (c *cluster) stat(pid int) procfs.ProcStat {
	process, err := procfs.NewProc(pid)
	require.NoError(c.tb, err)
	stat, err := process.Stat()
	require.NoError(c.tb, err)
	return stat
}

// serverMillis runs the work and returns how many milliseconds of CPU time the API server used meanwhile.
func (c *cluster) serverMillis(work func()) float64 {
	pid := c.plane.PID(lab.APIServer)
	before := c.stat(pid).CPUTime()
	work()
	return 1000 * (c.stat(pid).CPUTime() - before)
}

// cpuSeconds returns the CPU time that the processes have used so far.
func (c *cluster) cpuSeconds(pids ...int) (sum float64) {
	for _, pid := range pids {
		sum += c.stat(pid).CPUTime()
	}
	return sum
}

// operatorMiB returns the operator's resident memory.
func (c *cluster) operatorMiB() float64 {
	return float64(c.stat(c.operatorPID).ResidentMemory()) / (1 << 20)
}

// each runs the work for every item, at most limit at a time.
func each[T any](tb testing.TB, items []T, limit int, work func(T) error) {
	tb.Helper()
	var group errgroup.Group
	group.SetLimit(limit)
	for _, item := range items {
		group.Go(func() error { return work(item) })
	}
	require.NoError(tb, group.Wait())
}
