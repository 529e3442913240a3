// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/cilium/networkdriver/test/lab/internal/image"
)

// programs describes a container image with Debian programs and a shell.
type programs struct {
	// image is the image's name. short is a short name for files and logs.
	image, short string
	packages     []string
	// suite is the Debian release of the packages, or empty for that of this machine.
	suite string
	// choose returns which files of the unpacked packages are in the image, and the links between them.
	choose func(root string) (files []string, links map[string]string, err error)
	// texts has the content of further files, by their paths.
	texts map[string]string
}

// importPrograms imports the image on the nodes that lack it, by default on all. A test that shares the lab must
// name its own, because another test may be rebooting the others. The first call builds the image.
func (l *Lab) importPrograms(ctx context.Context, nodes []*Node, p programs) error {
	l.importing.Lock()
	defer l.importing.Unlock()
	file := filepath.Join(l.ShareDir(), p.short+".tar")
	if err := l.writePrograms(ctx, p, file); err != nil {
		return fmt.Errorf("image %s: %w", p.image, err)
	}
	if l.HasNamespaceNodes() { // they run pods from the archive
		return nil
	}
	const images = "ctr --namespace k8s.io images"
	script := fmt.Sprintf("%s list --quiet | grep -qxF %s || %[1]s import --local %[3]s",
		images, p.image, filepath.Join(ShareDir, filepath.Base(file)))
	if len(nodes) == 0 {
		nodes = l.Nodes()
	}
	var group errgroup.Group
	for _, n := range nodes {
		group.Go(func() error {
			_, err := n.Run(ctx, script)
			return err
		})
	}
	return group.Wait()
}

func (l *Lab) writePrograms(ctx context.Context, p programs, file string) error {
	if _, err := os.Stat(file); err == nil {
		return nil
	}
	if l.Arch() != AMD64 {
		return fmt.Errorf("it is not made for %s", l.Arch())
	}
	packages, err := l.hostPackages()
	if err == nil && p.suite != "" {
		packages, err = packages.packages(AMD64, p.suite)
	}
	if err != nil {
		return err
	}
	root, err := packages.tree(ctx, p.short, cmp.Or(p.suite, packages.archive.Release), p.packages...)
	if err != nil {
		return err
	}
	files, links, err := p.choose(root)
	if err != nil {
		return err
	}
	i := image.Image{
		Name:  p.image,
		Arch:  AMD64,
		Files: map[string]string{"bin/busybox": filepath.Join(l.arts.Node.QEMU, "usr/bin/busybox")},
		Links: links,
	}
	loader, target := image.Loader(AMD64)
	i.Links["bin/sh"] = "busybox"
	i.Links[loader] = target
	for _, f := range files {
		i.Files[f] = filepath.Join(root, f)
	}
	dir, err := os.MkdirTemp("", p.short)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for name, text := range p.texts {
		i.Files[name] = filepath.Join(dir, url.PathEscape(name))
		if err := os.WriteFile(i.Files[name], []byte(text), 0o644); err != nil {
			return err
		}
	}
	for _, applet := range busyboxApplets {
		i.Links["bin/"+applet] = "busybox"
	}
	f, err := os.Create(file + ".next")
	if err != nil {
		return err
	}
	if err := errors.Join(i.Write(f), f.Close()); err != nil {
		return err
	}
	return os.Rename(file+".next", file)
}
