// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime"
)

// DebianCommand returns the command that runs a program of a Debian package, such as usr/sbin/bird, on this machine.
// It unpacks the package into the lab's cache, because an installation would start the daemon as a service.
func DebianCommand(ctx context.Context, pkg, program string) ([]string, error) {
	b, err := newBuilder(BuildOptions{})
	if err != nil {
		return nil, err
	}
	return b.debianCommand(ctx, pkg, program)
}

func (b *builder) debianCommand(ctx context.Context, pkg, program string) ([]string, error) {
	// The tests of several packages get here at once, and apt does not wait for its own lock.
	unlock, err := b.cache.Lock("apt")
	if err != nil {
		return nil, err
	}
	defer unlock()
	p, err := b.packages(runtime.GOARCH)
	if err != nil {
		return nil, err
	}
	root, err := p.tree(ctx, pkg, p.archive.Release, pkg)
	if err != nil {
		return nil, fmt.Errorf("fetch the package %s: %w", pkg, err)
	}
	loaders, _ := filepath.Glob(filepath.Join(root, "usr/lib/*-linux-gnu/ld-linux-*"))
	if len(loaders) == 0 {
		return nil, fmt.Errorf("%s has no dynamic loader; remove that directory", root)
	}
	shared := filepath.Dir(loaders[0])
	libraries := shared + ":" + filepath.Join(shared, pkg) // FRR has its libraries in a directory of its own.
	return []string{loaders[0], "--library-path", libraries, filepath.Join(root, program)}, nil
}
