// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/script"
	"github.com/cilium/hive/script/scripttest"
	"github.com/containerd/nri/pkg/adaptation"
	"github.com/containerd/nri/pkg/api"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/kubernetes/scheme"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/networkdriver"
	"github.com/cilium/networkdriver/pkg/networkdriver/testdata/application/tap"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/hostnode"
)

// TestLifeCycle runs the whole cell. Its devices are files, so it needs no root.
func TestLifeCycle(t *testing.T) {
	t.Parallel()
	runScript(t, "testdata/lifecycle.txtar", func(tb testing.TB) (cell.Cell, []string) {
		dir := tb.TempDir()
		return cell.Provide(fileKind(dir)), []string{"DEVICES=" + dir}
	})
}

func TestExampleManager(t *testing.T) { runOnKernel(t, "testdata/example.txtar") }

func TestAllocationsKeepTheirNames(t *testing.T) { runOnKernel(t, "testdata/holds.txtar") }

func TestPodsKeepTheirNamesAndMode(t *testing.T) { runOnKernel(t, "testdata/pending.txtar") }

// runOnKernel runs a script that moves real interfaces, so it runs the test again in network and mount namespaces of its
// own.
func runOnKernel(t *testing.T, file string) {
	testenv.Privileged(t)
	t.Parallel()
	const isolated = "NETWORKDRIVER_TEST_ISOLATED"
	if os.Getenv(isolated) == "" {
		again := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		again.Env = append(os.Environ(), isolated+"=1")
		again.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
		out, err := again.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	require.NoError(t, syscall.Mount("run", "/run", "tmpfs", 0, ""))
	require.NoError(t, exec.CommandContext(t.Context(), "ip", "link", "set", "lo", "up").Run())
	runScript(t, file, func(tb testing.TB) (cell.Cell, []string) {
		return cell.Provide(tap.Kind), []string{"NETNS=" + testenv.NetNS(tb), "PATH=" + os.Getenv("PATH")}
	})
}

// runScript runs a script on a node whose application has one more cell. setUp also returns the script's environment.
func runScript(t *testing.T, file string, setUp func(testing.TB) (cell.Cell, []string)) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	t.Cleanup(cancel)
	kind, env := setUp(t)
	scripttest.Test(t, ctx, func(tb testing.TB, _ []string) *script.Engine {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "node-1", UID: "node-uid"}}
		n := &scriptNode{
			tb: tb, dir: hostnode.SocketDir(tb), kind: kind, cmds: script.DefaultCmds(),
			client: networkdriver.NewClientset(node), changes: make(chan *v2alpha1.CiliumNetworkDriverNodeConfig),
		}
		require.NoError(tb, os.Mkdir(filepath.Join(n.dir, "plugins_registry"), 0o700))
		n.runtime = hostnode.StartRuntime(tb, n.dir, &n.running)
		n.addCommands()
		return &script.Engine{Cmds: n.cmds, RetryInterval: 20 * time.Millisecond}
	}, env, file)
}

// scriptNode is what outlives the agent: a fake API server, kubelet's and the runtime's sides of the real sockets, and
// the node's files. It has one pod, default/pod, whose claims have their names as UIDs.
type scriptNode struct {
	tb   testing.TB
	dir  string
	kind cell.Cell
	cmds map[string]script.Cmd

	client  *fake.Clientset
	config  *v2alpha1.CiliumNetworkDriverNodeConfig
	changes chan *v2alpha1.CiliumNetworkDriverNodeConfig

	runtime *adaptation.Adaptation
	running sync.Map
	sandbox *api.PodSandbox
	kubelet drapb.DRAPluginClient

	checks *health.Checks
	stop   func()
}

func (n *scriptNode) addCommands() {
	add := func(usage, summary string, run func(s *script.State, arg string) (string, error)) {
		name, arg, _ := strings.Cut(usage, " ")
		n.cmds[name] = script.Command(script.CmdUsage{Summary: summary, Args: arg},
			func(s *script.State, args ...string) (script.WaitFunc, error) {
				if len(args) != len(strings.Fields(arg)) {
					return nil, script.ErrUsage
				}
				return func(s *script.State) (string, string, error) {
					out, err := run(s, strings.Join(args, ""))
					if err != nil {
						return out, err.Error() + "\n", err
					}
					return out, "", nil
				}, nil
			})
	}
	add("agent/start", "Build and start a new Hive, with its db commands", n.startAgent)
	add("agent/stop", "Stop the Hive", func(*script.State, string) (string, error) { n.stop(); return "", nil })
	add("agent/lose-journal", "Delete the journal", func(*script.State, string) (string, error) {
		return "", os.RemoveAll(filepath.Join(n.dir, "journal"))
	})
	add("agent/ready", "Run the readiness check", n.ready)
	add("k8s/config FILE", "Create or replace the NodeConfig", n.setConfig)
	add("k8s/add FILE", "Create the objects", n.addObjects)
	add("k8s/slices", "Print the published devices", n.slices)
	add("k8s/status CLAIM", "Print the devices in a claim's status", n.status)
	add("kubelet/register", "Register the DRA plugin", n.register)
	add("kubelet/prepare CLAIM", "Call NodePrepareResources", n.prepare)
	add("kubelet/unprepare CLAIM", "Call NodeUnprepareResources", n.unprepare)
	add("runtime/run NETNS", "Call RunPodSandbox", n.runSandbox)
	add("runtime/stop", "Call StopPodSandbox", n.stopSandbox)
}

func (n *scriptNode) startAgent(*script.State, string) (string, error) {
	configs := networkdriver.NodeConfigs(n.config, n.changes)
	h, checks, stop := networkdriver.StartAgent(n.tb, n.dir, configs, n.client, n.kind)
	n.checks = checks
	n.stop = stop
	cmds, err := h.ScriptCommands(slog.New(slog.DiscardHandler))
	maps.Copy(n.cmds, cmds)
	return "", err
}

func (n *scriptNode) ready(*script.State, string) (string, error) {
	if status := n.checks.Status(); !status.Ready {
		return "", fmt.Errorf("not ready: %v", status.Failures)
	}
	return "", nil
}

func (n *scriptNode) setConfig(s *script.State, file string) (string, error) {
	text, err := os.ReadFile(s.Path(file))
	n.config = &v2alpha1.CiliumNetworkDriverNodeConfig{}
	if err := errors.Join(err, yaml.UnmarshalStrict(text, n.config)); err != nil {
		return "", err
	}
	select {
	case n.changes <- n.config.DeepCopy():
	case <-s.Context().Done():
	}
	return "", s.Context().Err()
}

func (n *scriptNode) addObjects(s *script.State, file string) (string, error) {
	text, err := os.ReadFile(s.Path(file))
	if err != nil {
		return "", err
	}
	for document := range strings.SplitSeq(string(text), "\n---\n") {
		object, _, err := scheme.Codecs.UniversalDeserializer().Decode([]byte(document), nil, nil)
		if err == nil {
			err = n.client.Tracker().Add(object)
		}
		if err != nil {
			return "", err
		}
	}
	return "", nil
}

func (n *scriptNode) slices(s *script.State, _ string) (string, error) {
	list, err := n.client.ResourceV1().ResourceSlices().List(s.Context(), metav1.ListOptions{})
	if err != nil {
		return "", err
	}
	var lines []string
	for _, slice := range list.Items {
		for _, d := range slice.Spec.Devices {
			words := []any{slice.Spec.Pool.Name, d.Name, *d.Attributes["deviceManager"].StringValue}
			for _, name := range slices.Sorted(maps.Keys(d.Attributes)) {
				if strings.HasPrefix(string(name), "wish_") {
					words = append(words, name)
				}
			}
			lines = append(lines, fmt.Sprintln(words...))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, ""), nil
}

func (n *scriptNode) status(s *script.State, name string) (string, error) {
	claims := n.client.ResourceV1().ResourceClaims(metav1.NamespaceDefault)
	claim, err := claims.Get(s.Context(), name, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	out, err := yaml.Marshal(claim.Status.Devices)
	return string(out), err
}

func (n *scriptNode) register(s *script.State, _ string) (_ string, err error) {
	// A connection to a missing socket would be retried only after a second.
	if _, err = os.Stat(hostnode.RegistrationSocket(n.dir)); err == nil {
		n.kubelet, err = hostnode.Register(s.Context(), n.dir)
	}
	return "", err
}

func claimNamed(name string) []*drapb.Claim {
	return []*drapb.Claim{{Namespace: metav1.NamespaceDefault, Name: name, Uid: name}}
}

func (n *scriptNode) prepare(s *script.State, claim string) (string, error) {
	answer, err := n.kubelet.NodePrepareResources(s.Context(),
		&drapb.NodePrepareResourcesRequest{Claims: claimNamed(claim)})
	if failure := answer.GetClaims()[claim].GetError(); failure != "" {
		err = errors.New(failure)
	}
	return "", err
}

func (n *scriptNode) unprepare(s *script.State, claim string) (string, error) {
	answer, err := n.kubelet.NodeUnprepareResources(s.Context(),
		&drapb.NodeUnprepareResourcesRequest{Claims: claimNamed(claim)})
	if failure := answer.GetClaims()[claim].GetError(); failure != "" {
		err = errors.New(failure)
	}
	return "", err
}

func (n *scriptNode) runSandbox(s *script.State, netns string) (string, error) {
	n.sandbox = &api.PodSandbox{
		Id: "sandbox", Namespace: metav1.NamespaceDefault, Name: "pod", Uid: "pod",
		Linux: &api.LinuxPodSandbox{Namespaces: []*api.LinuxNamespace{{Type: "network", Path: s.Path(netns)}}},
	}
	defer n.runtime.BlockPluginSync().Unblock()
	n.running.Store(n.sandbox, true)
	return "", n.runtime.RunPodSandbox(s.Context(), &api.RunPodSandboxRequest{Pod: n.sandbox})
}

func (n *scriptNode) stopSandbox(s *script.State, _ string) (string, error) {
	defer n.runtime.BlockPluginSync().Unblock()
	n.running.Delete(n.sandbox)
	return "", n.runtime.StopPodSandbox(s.Context(), &api.StopPodSandboxRequest{Pod: n.sandbox})
}
