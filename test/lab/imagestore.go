// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/test/lab/internal/proc"
)

// imageStore is the nodes' containerd, running on this machine before they boot. It pulls and unpacks large images,
// which would take an emulated node minutes. It runs no container.
type imageStore struct {
	lab      *Lab
	dir      string
	registry *Registry
	process  *proc.Process
	pulled   []string
}

// imageStoreConfig turns off what would reach beyond the store's directory.
const imageStoreConfig = `version = 2
root = '%[1]s/root/var/lib/containerd'
state = '%[1]s/state'
disabled_plugins = ['io.containerd.grpc.v1.cri', 'io.containerd.cri.v1.runtime', 'io.containerd.cri.v1.images',
  'io.containerd.nri.v1.nri', 'io.containerd.internal.v1.opt']
[grpc]
  address = '%[2]s'
`

func (l *Lab) startImageStore(ctx context.Context, registry *Registry) (*imageStore, error) {
	s := &imageStore{lab: l, dir: filepath.Join(l.state, "images"), registry: registry}
	config := filepath.Join(s.dir, "config.toml")
	err := errors.Join(os.MkdirAll(s.dir, 0o700), os.MkdirAll(filepath.Dir(s.socket()), 0o700),
		os.WriteFile(config, fmt.Appendf(nil, imageStoreConfig, s.dir, s.socket()), 0o600))
	if err != nil {
		return nil, err
	}
	s.process, err = l.spawner.Start(proc.Command{
		Name: "image store", Args: []string{s.program(Containerd), "--config", config},
		Log: filepath.Join(l.state, "images.log"),
	})
	if err != nil {
		return nil, err
	}
	for _, err := os.Stat(s.socket()); err != nil; _, err = os.Stat(s.socket()) {
		if !s.process.Alive() || !concurrency.Sleep(ctx, 100*time.Millisecond) {
			defer s.stop()
			return nil, fmt.Errorf("containerd did not start on this machine: %s", s.process.Tail(10))
		}
	}
	return s, nil
}

// socket is not in the store's directory, whose path may be too long for a socket.
func (s *imageStore) socket() string {
	return filepath.Join(os.TempDir(), s.lab.network.Namespace, "containerd.sock")
}

func (s *imageStore) program(name string) string {
	return filepath.Join(s.lab.arts.Node.Root, "usr/local/bin", name)
}

func (s *imageStore) images(ctx context.Context, args ...string) error {
	return run(ctx, s.dir, []string{"SSL_CERT_FILE=" + s.registry.CAFile}, s.program("ctr"),
		append([]string{"--address", s.socket(), "--namespace", "k8s.io", "images"}, args...)...)
}

// push pushes the image that an archive has under a name to the registry.
func (s *imageStore) push(ctx context.Context, archive, name, to string) error {
	if err := s.images(ctx, "import", "--local", "--no-unpack", archive); err != nil {
		return err
	}
	return errors.Join(s.images(ctx, "push", "--local", to, name), s.images(ctx, "remove", "--sync", name))
}

// pull pulls an image from the registry, and gives it a second name.
func (s *imageStore) pull(ctx context.Context, name, alias string) error {
	s.pulled = append(s.pulled, name, alias)
	if err := s.images(ctx, "pull", "--local", name); err != nil {
		return err
	}
	return s.images(ctx, "tag", "--local", name, alias)
}

// giveToNodes makes the pulled images present on each node that boots from now on.
func (s *imageStore) giveToNodes(ctx context.Context, b *builder) error {
	l := s.lab
	if l.HasNamespaceNodes() {
		return s.images(ctx, append([]string{"export", "--local", filepath.Join(l.ShareDir(), "pulled.tar")}, s.pulled...)...)
	}
	if err := s.process.Stop(stopGrace); err != nil {
		return err
	}
	root := filepath.Join(s.dir, "root")
	if err := run(ctx, s.dir, nil, "cp", "--archive", l.arts.Node.Root+"/.", root); err != nil {
		return err
	}
	arts := *l.arts
	node := *l.arts.Node // Other labs may share the artifacts.
	arts.Node = &node
	node.Disk = filepath.Join(l.ShareDir(), "disk.img")
	l.arts = &arts
	return b.makeFileSystem(ctx, root, node.Disk)
}

// stop stops containerd and deletes its files. A failure leaves only files that the next start deletes.
func (s *imageStore) stop() {
	_ = errors.Join(s.process.Stop(stopGrace), os.RemoveAll(s.dir), os.RemoveAll(filepath.Dir(s.socket())))
}
