// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package hostnode runs the agent's program on the machine's own kernel, in a network namespace that stands for a node.
// The calls of kubelet and of the runtime come from the test, or from the model [Kubelet].
//
// The model has no capabilities, users or cgroups: every process runs as root. It has only readiness probes, no sidecar
// containers, and no checkpoint of prepared claims. It does not delete the ResourceSlices of a driver that has stopped.
package hostnode

import (
	"context"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	goruntime "runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/nri/pkg/adaptation"
	"github.com/containerd/nri/pkg/api"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
	registerapi "k8s.io/kubelet/pkg/apis/pluginregistration/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// ContainerdVersion is the version that the model of the runtime reports.
const ContainerdVersion = "2.4.2"

// registrationTimeout is long enough for a thousand agents that start at once.
const registrationTimeout = 10 * time.Minute

// NetNS creates a network namespace in which the API server answers at its loopback URL, and returns its path.
func NetNS(tb testing.TB, apiServer string) string {
	netns := testenv.NetNS(tb)
	testenv.IP(tb, netns, "link set lo up")
	server, err := url.Parse(apiServer)
	require.NoError(tb, err)
	listener, err := testenv.InNetNS(netns, func() (net.Listener, error) { return net.Listen("tcp", server.Host) })
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go forward(conn, server.Host)
		}
	}()
	return netns
}

// Agent returns the command of an agent whose sockets, and those of kubelet and the runtime, are in dir. The agent gets
// the node's sysfs, and a /run of its own.
func Agent(tb testing.TB, netns, dir, program string, flags ...string) *exec.Cmd {
	const mounts = `mount -t sysfs sysfs /sys && mount -t tmpfs -o mode=755 tmpfs /run && ` +
		`mkdir -p "$0/plugins_registry" && exec "$@"`
	return testenv.Command(tb, netns, append([]string{
		"unshare", "--mount", "sh", "-c", mounts, dir, program, "--enable-network-driver",
		"--kubelet-root-dir=" + dir, "--nri-socket-path=" + filepath.Join(dir, "nri.sock"),
		"--socket-path=" + filepath.Join(dir, "dbg.sock"), "--shell-sock-path=" + filepath.Join(dir, "shell.sock"),
		"--auto-create-cilium-node-resource=false",
	}, flags...)...)
}

// StartRuntime is [ServeNRI] for the socket in dir, until the test ends.
func StartRuntime(tb testing.TB, dir string, running *sync.Map) *adaptation.Adaptation {
	runtime, err := ServeNRI(dir, running)
	require.NoError(tb, err)
	tb.Cleanup(runtime.Stop)
	return runtime
}

// ServeNRI serves nri.sock in dir. The keys of running are the *api.PodSandbox and *api.Container that an agent gets
// when it connects.
func ServeNRI(dir string, running *sync.Map) (*adaptation.Adaptation, error) {
	runtime, err := adaptation.New("containerd", "v"+ContainerdVersion,
		func(ctx context.Context, synchronize adaptation.SyncCB) error {
			_, err := synchronize(ctx, keysOf[*api.PodSandbox](running), keysOf[*api.Container](running))
			return err
		},
		func(context.Context, []*api.ContainerUpdate) ([]*api.ContainerUpdate, error) { return nil, nil },
		adaptation.WithSocketPath(filepath.Join(dir, "nri.sock")), adaptation.WithPluginPath(filepath.Join(dir, "nri")),
		adaptation.WithPluginConfigPath(filepath.Join(dir, "nri")))
	if err != nil {
		return nil, err
	}
	return runtime, runtime.Start()
}

func keysOf[T any](m *sync.Map) (keys []T) {
	for key := range m.Range {
		if key, ok := key.(T); ok {
			keys = append(keys, key)
		}
	}
	return keys
}

// RegistrationSocket returns the path of the agent's socket below kubelet's directory.
func RegistrationSocket(root string) string {
	return filepath.Join(root, "plugins_registry", v2alpha1.DefaultDriverName+"-reg.sock")
}

// Register does what kubelet does when an agent's socket appears below root. The client works until the context ends.
func Register(ctx context.Context, root string) (drapb.DRAPluginClient, error) {
	registering, done := context.WithTimeout(ctx, registrationTimeout)
	defer done()
	conn, err := dial(registering, RegistrationSocket(root))
	if err != nil {
		return nil, err
	}
	registrar := registerapi.NewRegistrationClient(conn)
	info, err := registrar.GetInfo(registering, &registerapi.InfoRequest{})
	if err != nil {
		return nil, err
	}
	conn, err = dial(ctx, info.Endpoint)
	if err != nil {
		return nil, err
	}
	_, err = registrar.NotifyRegistrationStatus(registering, &registerapi.RegistrationStatus{PluginRegistered: true})
	return drapb.NewDRAPluginClient(conn), err
}

// dial connects to a socket until the context ends. Calls wait for the socket to appear.
func dial(ctx context.Context, path string) (*grpc.ClientConn, error) {
	conn, err := grpc.NewClient("unix://"+path, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	if err == nil {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

func forward(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return // the client reports the closed connection
	}
	go func() {
		defer server.Close()
		_, _ = io.Copy(server, client)
	}()
	_, _ = io.Copy(client, server)
}

// StartDaemon runs a command that has the test's context, and returns its process ID.
func StartDaemon(tb testing.TB, daemon *exec.Cmd) int {
	log := &testenv.LogBuffer{}
	daemon.Stderr = log
	daemon.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	ended := make(chan struct{})
	go func() {
		// The kernel sends Pdeathsig when the parent thread ends, and a thread that has entered a namespace does end.
		goruntime.LockOSThread()
		defer close(ended)
		started <- daemon.Start()
		_ = daemon.Wait() // the end of the context kills it
	}()
	require.NoError(tb, <-started)
	tb.Cleanup(func() {
		<-ended
		if tb.Failed() {
			tb.Logf("%s:\n%s", daemon, log)
		}
	})
	return daemon.Process.Pid
}

// SocketDir returns a temporary directory whose path is short enough for unix sockets.
func SocketDir(tb testing.TB) string {
	dir, err := os.MkdirTemp("", "node")
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
