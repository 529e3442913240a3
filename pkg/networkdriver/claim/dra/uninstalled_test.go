// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
	registerapi "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

func TestConfirmUnprepare(t *testing.T) {
	const name = "a.example.com"
	root := t.TempDir()
	socket := filepath.Join(root, "plugins_registry", name+"-reg.sock")
	require.NoError(t, os.Mkdir(filepath.Dir(socket), 0o700))
	log := slog.New(slog.DiscardHandler)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() { done <- ConfirmUnprepare(ctx, log, root, name) }()
	require.Eventually(t, func() bool { return IsServed(root, name) }, time.Minute, 10*time.Millisecond)
	require.ErrorContains(t, ConfirmUnprepare(ctx, log, root, name), "in use", "it must not replace a running driver")

	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	info, err := registerapi.NewRegistrationClient(conn).GetInfo(ctx, &registerapi.InfoRequest{})
	require.NoError(t, err)
	require.Equal(t, []string{"DRAPlugin", name, socket, "v1.DRAPlugin"},
		append([]string{info.Type, info.Name, info.Endpoint}, info.SupportedVersions...))
	kubelet := drapb.NewDRAPluginClient(conn)
	claims := []*drapb.Claim{{Namespace: "default", Name: "left", Uid: "uid"}}
	unprepared, err := kubelet.NodeUnprepareResources(ctx, &drapb.NodeUnprepareResourcesRequest{Claims: claims})
	require.NoError(t, err)
	require.Contains(t, unprepared.Claims, "uid")
	require.Empty(t, unprepared.Claims["uid"].Error)
	_, err = kubelet.NodePrepareResources(ctx, &drapb.NodePrepareResourcesRequest{Claims: claims})
	require.ErrorContains(t, err, "was uninstalled")

	stop()
	require.NoError(t, <-done)
	require.NoFileExists(t, socket)
}
