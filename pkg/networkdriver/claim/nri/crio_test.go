// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/containerd/nri/pkg/adaptation"
	"github.com/containerd/nri/pkg/api"
	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// These tests replay CRI-O's order of events through the NRI library that CRI-O uses. They do not run CRI-O.

// model is a runtime that lists only the sandbox that it has marked as created.
type model struct {
	*adaptation.Adaptation
	created atomic.Pointer[api.PodSandbox]
	lists   atomic.Int32
}

const testRelistDelay = 20 * time.Millisecond

// startModel connects a plugin to a runtime with the name. The pod "pod" is the only one that can have devices.
func startModel(t *testing.T, f *fixture, name string) (*model, *Plugin) {
	dir := t.TempDir()
	m := &model{}
	socket := filepath.Join(dir, "nri.sock")
	list := func(ctx context.Context, sync adaptation.SyncCB) error {
		var pods []*api.PodSandbox
		if pod := m.created.Load(); pod != nil {
			pods = append(pods, pod)
		}
		_, err := sync(ctx, pods, nil)
		m.lists.Add(1)
		return err
	}
	var err error
	m.Adaptation, err = adaptation.New(name, "1.37.0", list,
		func(context.Context, []*api.ContainerUpdate) ([]*api.ContainerUpdate, error) { return nil, nil },
		adaptation.WithSocketPath(socket), adaptation.WithPluginPath(dir+"/plugins"), adaptation.WithPluginConfigPath(dir+"/conf"))
	require.NoError(t, err)
	require.NoError(t, m.Start())
	t.Cleanup(m.Stop)
	m.lists.Store(0) // Start lists the sandboxes for plugins that the runtime starts itself

	p := NewPlugin(socket, "10", f.hooks, new(atomic.Bool), f.metrics, slog.New(slog.DiscardHandler))
	f.hooks.PreparedPods = func() []kubetypes.UID { return []kubetypes.UID{"pod"} }
	p.relistDelays = concurrency.NewBackoff(testRelistDelay, testRelistDelay)
	done := make(chan error)
	go func() { done <- p.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
	require.NoError(t, p.WaitConnected(t.Context()))
	m.BlockPluginSync().Unblock() // returns when the runtime has added the plugin
	return m, p
}

func (m *model) createContainer(t *testing.T, pod *api.PodSandbox) error {
	_, err := m.CreateContainer(t.Context(), &api.CreateContainerRequest{Pod: pod, Container: &api.Container{Id: "c", Name: "app"}})
	return err
}

// The agent connects while a slow CNI plugin delays the sandbox. Kubelet's next attempt gets it without an event.
func TestCRIOSandboxWithoutEvent(t *testing.T) {
	f := newFixture(t)
	f.pods.prepare("pod")
	m, plugin := startModel(t, f, crio)
	_, changed := plugin.Status()
	m.created.Store(newSandbox("pod", "s1"))
	require.Eventually(t, func() bool { return f.pods.where("pod") == "s1" }, 10*time.Second, time.Millisecond)
	require.Eventually(t, func() bool { return !f.hooks.hasUnlisted() }, 10*time.Second, time.Millisecond)
	select {
	case <-changed:
		t.Error("the node was reported as not ready")
	default:
	}
}

func TestContainerdIsListedOnce(t *testing.T) {
	f := newFixture(t)
	f.pods.prepare("pod")
	m, _ := startModel(t, f, "containerd")
	time.Sleep(10 * testRelistDelay)
	require.EqualValues(t, 1, m.lists.Load())
}

// A refused sandbox is no reason to connect again, or a tenant could keep the agent reconnecting.
func TestEventEndsTheSearch(t *testing.T) {
	f := newFixture(t)
	f.pods.prepare("pod")
	f.pods.failWith("attach s1", os.ErrInvalid)
	f.hooks.findUnlisted([]kubetypes.UID{"pod"})
	require.True(t, f.hooks.hasUnlisted())
	require.Error(t, f.hooks.RunPodSandbox(t.Context(), newSandbox("pod", "s1")))
	require.False(t, f.hooks.hasUnlisted())
}

// The sandbox started without an event, and its first container lists no claim. At the end, CRI-O removes the network
// namespace before it sends the stop event.
func TestCRIOContainerOfUnknownSandbox(t *testing.T) {
	f := newFixture(t)
	m, _ := startModel(t, f, crio)
	f.pods.prepare("pod")
	pod := newSandbox("pod", "s1")
	pod.RuntimeHandler = "crun"
	require.NoError(t, m.createContainer(t, pod))
	require.Equal(t, "s1", f.pods.where("pod"))
	require.Equal(t, "crun", f.hooks.SandboxesOf("pod")[0].Handler)

	pod.Linux.Namespaces = nil
	require.NoError(t, m.StopPodSandbox(t.Context(), &api.StopPodSandboxRequest{Pod: pod}))
	f.hooks.Wait()
	require.Empty(t, f.pods.where("pod"))
	require.Equal(t, "held /run/netns/s1", f.pods.seen[0].NetNS, "the detach must know which namespace is gone")
}

// CRI-O gives a host-network pod a path to the host's namespace. Such a pod may restore the way to the API server.
func TestCRIOHostNetworkPod(t *testing.T) {
	db := statedb.New()
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	pod := newSandbox("kube-proxy", "s1")
	pod.Annotations = map[string]string{sourceAnnotation: "api"}
	pod.Linux.Namespaces[1].Path = t.TempDir()
	host, err := os.Stat(pod.Linux.Namespaces[1].Path)
	require.NoError(t, err)
	guard := &consumers.Checker{DB: db, Allocations: allocations, HostNetNS: host, ClaimsToReprepare: func() []tables.ClaimRef {
		return []tables.ClaimRef{{Namespace: pod.Namespace, Name: "claim"}}
	}}
	f := newFixture(t)
	f.hooks.AdmitBySpec = guard.CheckContainer
	m, _ := startModel(t, f, crio)
	require.NoError(t, m.createContainer(t, pod))
	pod.Linux.Namespaces[1].Path = t.TempDir()
	require.ErrorContains(t, m.createContainer(t, pod), "API server")
}
