// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/test/lab/internal/pki"
	"github.com/cilium/networkdriver/test/lab/internal/proc"
)

// Registry is a container registry in the lab's network namespace. This machine and the nodes reach it under the same
// name, with TLS.
type Registry struct {
	// Host is the registry's address and port.
	Host string
	// CAFile is the certificate that a client on this machine must trust.
	CAFile string

	spawner *proc.Spawner
	process *proc.Process
}

const registryConfig = `version: 0.1
storage: {filesystem: {rootdirectory: %[1]s/data}}
http: {addr: "%[2]s", tls: {certificate: %[1]s/registry.crt, key: %[1]s/registry.key}}
`

// StartRegistry starts an empty registry, Debian's build of the CNCF Distribution project, and makes the nodes trust
// it. It restarts containerd.
func (l *Lab) StartRegistry(ctx context.Context) (*Registry, error) {
	spawner, err := proc.NewSpawner(l.network.path(), false)
	if err != nil {
		return nil, err
	}
	r, err := l.serveRegistry(ctx, spawner)
	for _, n := range l.Nodes() {
		if err == nil {
			err = errors.Join(n.CopyFile(ctx, r.CAFile, "/etc/ssl/certs/registry.pem"), n.Restart(ctx, Containerd))
		}
	}
	if err != nil {
		spawner.Close()
		return nil, err
	}
	return r, nil
}

func (l *Lab) serveRegistry(ctx context.Context, spawner *proc.Spawner) (*Registry, error) {
	packages, err := l.hostPackages()
	if err != nil {
		return nil, err
	}
	root, err := packages.tree(ctx, "registry", packages.archive.Release, "docker-registry")
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(l.state, "registry")
	r := &Registry{Host: net.JoinHostPort(l.network.Address, "5000"), CAFile: filepath.Join(dir, "ca.crt"), spawner: spawner}
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return nil, err
	}
	ca, err := pki.New(dir)
	if err != nil {
		return nil, err
	}
	config := filepath.Join(dir, "config.yaml")
	err = errors.Join(ca.WriteServing(dir, "registry", l.network.Address),
		os.WriteFile(config, fmt.Appendf(nil, registryConfig, dir, r.Host), 0o600))
	if err != nil {
		return nil, err
	}
	r.process, err = r.spawner.Start(proc.Command{
		Name: "registry", Args: []string{filepath.Join(root, "usr/bin/docker-registry"), "serve", config},
		Log: filepath.Join(dir, "registry.log"),
	})
	if err != nil {
		return nil, err
	}
	return r, r.waitListening(ctx)
}

func (r *Registry) waitListening(ctx context.Context) error {
	for r.process.Alive() {
		if conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", r.Host); err == nil {
			return conn.Close()
		}
		if !concurrency.Sleep(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
	return fmt.Errorf("the registry has exited: %s", r.process.Tail(10))
}

// Stop stops the registry.
func (r *Registry) Stop() error {
	defer r.spawner.Close()
	return r.process.Stop(stopGrace)
}
