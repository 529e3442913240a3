// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"flag"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apiextensionsclient "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset/typed/apiextensions/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/crds"
	manifests "github.com/cilium/networkdriver/install/kubernetes"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/hostnode"
	"github.com/cilium/networkdriver/test/lab"
)

var (
	programs = flag.String("programs", "", "The directory with the agent, the operator, the gate hook and the plugin")
	released = flag.String("released", "", "A directory with the agent and the gate hook of the last release, to use instead")
	compare  = flag.String("compare", "", "Another kubectl-ndev, such as that of a release, to judge in a subtest of each row")
	settling = flag.Duration("settling", time.Minute, "How long a diagnosis may be wrong after the row's reasons exist")
)

const patience, tick = 2 * time.Minute, 300 * time.Millisecond

// cluster is a control plane with the operator and its webhook.
type cluster struct {
	objects         client.Client
	kube            kubernetes.Interface
	url, kubeconfig string
	// viewer reads as the plugin does for a viewer. reworded gets the agent's messages in other words, and withoutEvents
	// gets no event.
	viewer, reworded, withoutEvents *reader.Reader
	// bin has kubectl and the plugin.
	bin string
}

func startCluster(t *testing.T) *cluster {
	if *programs == "" {
		t.Skip("Run this test with make test-diagnosis.")
	}
	testenv.Privileged(t)
	testenv.IP(t, "/proc/self/ns/net", "link set lo up") // make runs the test in a new network namespace.
	plane, err := lab.StartControlPlane(t.Context(),
		lab.ControlPlaneOptions{Dir: t.TempDir(), Bin: []string{testenv.KubeBin(t)}, Controllers: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, plane.Stop()) })
	config, err := plane.RESTConfig()
	require.NoError(t, err)
	c := &cluster{url: config.Host, kubeconfig: plane.Kubeconfig(), bin: hostnode.SocketDir(t)}
	c.kube = kubernetes.NewForConfigOrDie(config)
	c.viewer = connectViewer(t, config, nil)
	c.reworded = connectViewer(t, config, func(next http.RoundTripper) http.RoundTripper { return rewording{next} })
	c.withoutEvents = connectViewer(t, config, func(next http.RoundTripper) http.RoundTripper { return hidingEvents{next} })
	log.SetLogger(logr.Discard())
	c.objects, err = client.New(config, client.Options{})
	require.NoError(t, err)
	ndev := filepath.Join(*programs, "kubectl-ndev")
	for name, program := range map[string]string{
		"kubectl": filepath.Join(testenv.KubeBin(t), "kubectl"), "kubectl-ndev": ndev, "kubectl_complete-ndev": ndev,
	} {
		require.NoError(t, os.Symlink(program, filepath.Join(c.bin, name)))
	}
	require.NoError(t, crds.Install(t.Context(), apiextensionsclient.NewForConfigOrDie(config)))
	objects, err := os.ReadFile("testdata/cluster.yaml")
	require.NoError(t, err)
	c.create(t, string(manifests.CiliumNodeCRD), string(manifests.ViewerRBAC))
	c.create(t, strings.Split(string(objects), "\n---\n")...)
	hostnode.StartDaemon(t, exec.CommandContext(t.Context(), filepath.Join(*programs, "cilium-operator"),
		"--enable-network-driver", "--k8s-kubeconfig-path="+c.kubeconfig, "--network-driver-agent-selector=",
		"--socket-path="+filepath.Join(c.bin, "dbg.sock"), "--shell-sock-path="+filepath.Join(c.bin, "shell.sock"),
		"--network-driver-webhook-port=9443"))
	return c
}

// create retries, because a CRD, a service account and the webhook each work only after a moment.
func (c *cluster) create(t *testing.T, documents ...string) {
	t.Helper()
	for _, document := range documents {
		object := &unstructured.Unstructured{}
		require.NoError(t, yaml.Unmarshal([]byte(document), &object.Object))
		eventually(t, func(check *assert.CollectT) { require.NoError(check, c.objects.Create(t.Context(), object)) })
	}
}

func eventually(t *testing.T, check func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, check, patience, tick)
}
