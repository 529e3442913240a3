// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodeconfig

import (
	"context"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const ownNodeName = "node"

func ownNode() *corev1.Node { return &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: ownNodeName}} }

// The agent follows the Node's addresses, even if they are set late.
func TestNodeFollowsAddresses(t *testing.T) {
	api := fake.NewClientset()
	logs := &testenv.LogBuffer{}
	n := NewNodeWatcher(slog.New(slog.NewTextHandler(logs, nil)), api.CoreV1(), ownNodeName)
	health, _ := cell.NewSimpleHealth()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- n.Run(ctx, health) }()
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})

	waitForLog := func(message string, times int) {
		t.Helper()
		require.Eventually(t, func() bool { return logs.Count(message) == times }, receiveTimeout, 10*time.Millisecond, logs)
	}
	waitForLog("There is no Node of this name", 1)
	ips, changed := n.Addresses()
	require.Empty(t, ips)
	own := ownNode()
	_, err := api.CoreV1().Nodes().Create(ctx, own, metav1.CreateOptions{})
	require.NoError(t, err)
	receive(t, changed)
	n.Wait(ctx)
	ips, changed = n.Addresses()
	require.Empty(t, ips, "the cloud provider has not set the addresses yet")

	own.Status.Addresses = []corev1.NodeAddress{
		{Type: corev1.NodeInternalIP, Address: "192.0.2.1"}, {Type: corev1.NodeExternalIP, Address: "2001:db8::1"},
		{Type: corev1.NodeHostName, Address: ownNodeName}, {Type: corev1.NodeInternalIP, Address: "fe80::zz"},
	}
	update := func() {
		t.Helper()
		_, err := api.CoreV1().Nodes().UpdateStatus(ctx, own, metav1.UpdateOptions{})
		require.NoError(t, err)
	}
	update()
	receive(t, changed)
	ips, changed = n.Addresses()
	require.Equal(t, []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}, ips)

	// A heartbeat changes nothing. The addresses are kept when the Node is deleted.
	own.Labels = map[string]string{"beat": "1"}
	update()
	require.NoError(t, api.CoreV1().Nodes().Delete(ctx, ownNodeName, metav1.DeleteOptions{}))
	waitForLog("There is no Node of this name", 2)
	same, still := n.Addresses()
	require.Equal(t, ips, same)
	require.Equal(t, changed, still)
	require.Equal(t, 1, logs.Count("An address in the Node's status is not an IP address", "address=fe80::zz"), logs)

	for _, action := range api.Actions() {
		switch action := action.(type) {
		case clienttesting.ListAction:
			require.Equal(t, "metadata.name="+ownNodeName, action.GetListRestrictions().Fields.String())
		case clienttesting.WatchAction:
			require.Equal(t, "metadata.name="+ownNodeName, action.GetWatchRestrictions().Fields.String())
		}
	}
}

func TestNodeFollowsUIDAndCordon(t *testing.T) {
	n := NewNodeWatcher(slog.New(slog.DiscardHandler), fake.NewClientset().CoreV1(), ownNodeName)
	own := ownNode()
	own.UID = "first"
	n.update(own)
	uid, uidChanged := n.UID.Get()
	cordoned, cordonChanged := n.Cordoned.Get()
	require.Equal(t, []any{own.UID, false}, []any{uid, cordoned})

	own.Spec.Unschedulable = true
	n.update(own)
	receive(t, cordonChanged)
	cordoned, _ = n.Cordoned.Get()
	require.True(t, cordoned)
	_, same := n.UID.Get()
	require.Equal(t, uidChanged, same, "an update of the same Node must not restart the publication")

	n.update(nil)
	receive(t, uidChanged)
	uid, _ = n.UID.Get()
	require.Empty(t, uid)
}

const receiveTimeout = 20 * time.Second

// receive returns the next value from the channel, and fails the test on a timeout.
func receive[T any](t *testing.T, from <-chan T) T {
	t.Helper()
	select {
	case v := <-from:
		return v
	case <-time.After(receiveTimeout):
		t.Fatal("timed out waiting for a value")
		panic("unreachable")
	}
}
