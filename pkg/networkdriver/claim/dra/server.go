// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/go-logr/logr"
	"google.golang.org/grpc"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	"k8s.io/klog/v2"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
	registerapi "k8s.io/kubelet/pkg/apis/pluginregistration/v1"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/kernel/mounts"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// socketCheckInterval is how often the driver checks that its sockets exist. Kubelet watches the directory and
	// unregisters a plugin whose registration socket is gone.
	socketCheckInterval = time.Second

	// maxSocketPath is the longest path of a unix socket (sockaddr_un without the terminating zero).
	maxSocketPath = 107
)

// server is one pair of sockets: one for registration with kubelet, and one for kubelet's DRA calls.
type server struct {
	log    *slog.Logger
	plugin *kubeletPlugin
	helper *kubeletplugin.Helper
	// statuses receives kubelet's registration results. The library stores them too, but without a lock.
	statuses chan *registerapi.RegistrationStatus
	// sockets identifies the socket files as they were created.
	sockets map[string]os.FileInfo
}

// socketPaths returns the paths of the registration socket and the DRA socket.
func (c Config) socketPaths() (registrar, plugin string) {
	return filepath.Join(c.KubeletRootDir, "plugins_registry", c.DriverName+"-reg.sock"),
		filepath.Join(PluginDir(c.KubeletRootDir, c.DriverName), "dra.sock")
}

// PluginDir returns the driver's plugin directory under kubelet's root.
func PluginDir(kubeletRootDir, driverName string) string {
	return filepath.Join(kubeletRootDir, "plugins", driverName)
}

// RemoveStaleSocket removes a driver's registration socket if nothing listens there, as after a power failure. Kubelet
// retries such a socket with a growing delay, which would also apply to the next one at that path.
func RemoveStaleSocket(kubeletRootDir, driverName string) error {
	path, _ := Config{KubeletRootDir: kubeletRootDir, DriverName: driverName}.socketPaths()
	conn, err := net.Dial("unix", path)
	switch {
	case err == nil:
		return conn.Close()
	case errors.Is(err, syscall.ECONNREFUSED):
		return os.Remove(path)
	}
	return nil
}

func (c Config) validate() error {
	registrar, plugin := c.socketPaths()
	for _, path := range []string{registrar, plugin} {
		if len(path) > maxSocketPath {
			return problem.Errorf("socket path %s is %d bytes long, at most %d are allowed",
				path, len(path), maxSocketPath).
				Fix("use a shorter driver name or kubelet directory")
		}
	}
	return nil
}

// checkVisible refuses a driver name whose plugin directory would exist only in the agent's container. Kubelet would
// get the registration, and then fail each call.
func (c Config) checkVisible(table mounts.Table) error {
	registrar, plugin := c.socketPaths()
	dir := filepath.Dir(plugin)
	if !table.IsMountPoint(filepath.Dir(registrar)) || table.IsMountPoint(c.KubeletRootDir) ||
		table.IsMountPoint(filepath.Dir(dir)) || table.IsMountPoint(dir) {
		return nil
	}
	return problem.Errorf("the agent's container does not mount the node's directory %s, so kubelet cannot reach the "+
		"driver", dir).
		Fix("add %s to the Helm value driverNames, or inside Cilium to networkDriver.driverNames", c.DriverName)
}

// startServer creates the sockets.
func (d *Driver) startServer(ctx context.Context) (*server, error) {
	table, err := mounts.Read()
	if err != nil {
		return nil, err
	}
	if err := d.config.checkVisible(table); err != nil {
		return nil, err
	}
	registrar, plugin := d.config.socketPaths()
	for _, dir := range []string{filepath.Dir(registrar), filepath.Dir(plugin)} {
		if err := os.MkdirAll(dir, 0o750); err != nil {
			return nil, fmt.Errorf("create the directory of a socket: %w", err)
		}
	}
	s := &server{
		log:      d.log,
		plugin:   newKubeletPlugin(d.log, d.config.DriverName, d.claims, d.reporter, d.metadata, d.runtime),
		statuses: make(chan *registerapi.RegistrationStatus, 16),
		sockets:  map[string]os.FileInfo{},
	}
	s.helper, err = kubeletplugin.Start(klog.NewContext(ctx, logr.FromSlogHandler(d.log.Handler())), s.plugin, append(d.metadata.Options(),
		kubeletplugin.DriverName(d.config.DriverName),
		kubeletplugin.NodeName(d.config.NodeName),
		kubeletplugin.KubeClient(d.priority),
		kubeletplugin.RegistrarDirectoryPath(filepath.Dir(registrar)),
		kubeletplugin.PluginDataDirectoryPath(filepath.Dir(plugin)),
		kubeletplugin.GRPCInterceptor(s.intercept),
		kubeletplugin.Serialize(false),
		kubeletplugin.HealthService(true),
		kubeletplugin.NodeV1beta1(false), // every supported kubelet calls v1, and intercept handles only v1
	)...)
	if err != nil {
		return nil, fmt.Errorf("create the kubelet plugin sockets: %w", err)
	}
	for _, path := range []string{registrar, plugin} {
		s.sockets[path], err = os.Lstat(path)
		if err != nil {
			s.helper.Stop()
			return nil, fmt.Errorf("stat the kubelet plugin socket: %w", err)
		}
	}
	return s, nil
}

// intercept observes kubelet's registration result, and completes the responses of kubeletplugin.
func (s *server) intercept(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	defer panics.Contain()
	if prepare, ok := req.(*drapb.NodePrepareResourcesRequest); ok && len(prepare.Claims) > 0 {
		ctx = client.OnBehalfOf(ctx, prepare.Claims[0].Namespace) // A call has the claims of one pod.
	}
	resp, err := handler(ctx, req)
	switch req := req.(type) {
	case *registerapi.RegistrationStatus:
		select {
		case s.statuses <- req:
		default:
		}
	case *drapb.NodePrepareResourcesRequest:
		if answer, ok := resp.(*drapb.NodePrepareResourcesResponse); ok && err == nil {
			s.plugin.described(ctx, req.Claims, answer)
		}
	case *drapb.NodeUnprepareResourcesRequest:
		if answer, ok := resp.(*drapb.NodeUnprepareResourcesResponse); ok && err == nil {
			s.plugin.answered(ctx, answer)
		}
	}
	return resp, err
}

// notYetError means that the sockets work, and that kubelet has not accepted them in time.
type notYetError struct{ error }

// waitRegistered returns nil once kubelet has registered the driver. Kubelet retries while the socket exists, so a
// refusal is returned only after the timeout.
func (s *server) waitRegistered(ctx context.Context, timeout time.Duration) error {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	ticker := time.NewTicker(socketCheckInterval)
	defer ticker.Stop()
	err := fmt.Errorf("kubelet did not answer within %s", timeout)
	for {
		select {
		case status := <-s.statuses:
			if status.PluginRegistered {
				return nil
			}
			err = refusal(status)
		case failure := <-s.plugin.failed:
			return failure
		case <-ticker.C:
			if lost := s.checkSockets(); lost != nil {
				return lost
			}
		case <-timer.C:
			return notYetError{err}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// watch waits until kubelet can no longer reach the driver and returns the reason, or the context's error.
func (s *server) watch(ctx context.Context) error {
	ticker := time.NewTicker(socketCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case status := <-s.statuses:
			if !status.PluginRegistered {
				return refusal(status)
			}
			s.log.Info("Kubelet registered the driver again")
		case failure := <-s.plugin.failed:
			return failure
		case <-ticker.C:
			if err := s.checkSockets(); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *server) checkSockets() error {
	for path, made := range s.sockets {
		now, err := os.Lstat(path)
		switch {
		case errors.Is(err, os.ErrNotExist):
			return fmt.Errorf("socket %s was removed", path)
		case err == nil && !os.SameFile(made, now):
			return fmt.Errorf("socket %s was replaced", path)
		}
	}
	return nil
}

func refusal(status *registerapi.RegistrationStatus) error {
	return fmt.Errorf("kubelet refused the driver: %.512q", status.Error)
}

// stop stops the servers and removes the sockets.
func (s *server) stop() { s.helper.Stop() }
