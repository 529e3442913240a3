// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

// This file deals with kubelet on a node from which the driver was uninstalled.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"

	"google.golang.org/grpc"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
	registerapi "k8s.io/kubelet/pkg/apis/pluginregistration/v1"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// IsServed reports whether a program listens on the driver's registration socket.
func IsServed(kubeletRootDir, driverName string) bool {
	path, _ := Config{KubeletRootDir: kubeletRootDir, DriverName: driverName}.socketPaths()
	conn, err := net.Dial("unix", path)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// RemoveSockets removes the sockets that a killed agent has left.
func RemoveSockets(kubeletRootDir, driverName string) error {
	_, plugin := Config{KubeletRootDir: kubeletRootDir, DriverName: driverName}.socketPaths()
	if err := os.Remove(plugin); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return RemoveStaleSocket(kubeletRootDir, driverName)
}

// ConfirmUnprepare tells kubelet that each claim of the driver is unprepared, until the context ends. Kubelet cannot
// finish the deletion of a pod without that answer. All devices must have been released.
//
// One socket has both services, so that the driver needs no plugin directory. It is removed at the end.
func ConfirmUnprepare(ctx context.Context, log *slog.Logger, kubeletRootDir, driverName string) error {
	if err := RemoveStaleSocket(kubeletRootDir, driverName); err != nil {
		return err
	}
	path, _ := Config{KubeletRootDir: kubeletRootDir, DriverName: driverName}.socketPaths()
	listener, err := net.Listen("unix", path)
	if err != nil {
		return fmt.Errorf("register with kubelet as the driver %s: %w", driverName, err)
	}
	plugin := &uninstalledPlugin{log: log, driverName: driverName, socket: path}
	server := grpc.NewServer()
	registerapi.RegisterRegistrationServer(server, plugin)
	drapb.RegisterDRAPluginServer(server, plugin)
	defer context.AfterFunc(ctx, panics.Guard(server.Stop))()
	err = server.Serve(listener)
	if ctx.Err() == nil {
		return fmt.Errorf("serve kubelet as the driver %s: %w", driverName, err)
	}
	return nil
}

// uninstalledPlugin is a kubelet plugin that has no devices.
type uninstalledPlugin struct {
	registerapi.UnimplementedRegistrationServer
	drapb.UnimplementedDRAPluginServer
	log                *slog.Logger
	driverName, socket string
}

func (p *uninstalledPlugin) GetInfo(context.Context, *registerapi.InfoRequest) (*registerapi.PluginInfo, error) {
	return &registerapi.PluginInfo{
		Type: registerapi.DRAPlugin, Name: p.driverName, Endpoint: p.socket,
		SupportedVersions: []string{drapb.DRAPluginService},
	}, nil
}

func (p *uninstalledPlugin) NotifyRegistrationStatus(_ context.Context, status *registerapi.RegistrationStatus,
) (*registerapi.RegistrationStatusResponse, error) {
	if !status.PluginRegistered {
		p.log.Error("Kubelet has refused the registration", "driver", p.driverName, "error", status.Error)
	}
	return &registerapi.RegistrationStatusResponse{}, nil
}

func (p *uninstalledPlugin) NodePrepareResources(context.Context, *drapb.NodePrepareResourcesRequest,
) (*drapb.NodePrepareResourcesResponse, error) {
	return nil, fmt.Errorf("the driver %s was uninstalled from this node", p.driverName)
}

func (p *uninstalledPlugin) NodeUnprepareResources(_ context.Context, request *drapb.NodeUnprepareResourcesRequest,
) (*drapb.NodeUnprepareResourcesResponse, error) {
	response := &drapb.NodeUnprepareResourcesResponse{Claims: map[string]*drapb.NodeUnprepareResourceResponse{}}
	for _, claim := range request.Claims {
		p.log.Info("Confirmed to kubelet that a claim is unprepared", "claim", claim.Namespace+"/"+claim.Name)
		response.Claims[claim.Uid] = &drapb.NodeUnprepareResourceResponse{}
	}
	return response, nil
}
