// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/test/lab/internal/cache"
	"github.com/cilium/networkdriver/test/lab/internal/image"
)

// The repositories of Cilium's images, without the registry.
const ciliumAgentImage, ciliumOperatorImage = "cilium/cilium", "cilium/operator-generic"

// ciliumBaseLayout must increase when the code that builds the base images changes.
const ciliumBaseLayout = "1"

// ciliumBase returns a directory with the archives of two images that stand for Cilium's published ones. They have the
// layout of Cilium's Dockerfiles, but neither the agent nor the operator: only "make push-cilium" adds those.
func (b *builder) ciliumBase(ctx context.Context, module ciliumModule, work string) (string, error) {
	t, err := b.trees(ctx)
	if err != nil {
		return "", err
	}
	clang, err := cache.FileInputs(filepath.Join(b.root, "test/lab/cmd/lab-clang/main.go"))
	if err != nil {
		return "", err
	}
	a := cache.Artifact{Name: "cilium-base", Inputs: append(clang, ciliumBaseLayout, module.Version, t.base, t.busybox)}
	return b.cache.Ensure(ctx, a, func(ctx context.Context, dir string) error {
		b.progress.step("compiling Cilium's CNI plugin and tools")
		source := filepath.Join(work, "source")
		if err := run(ctx, filepath.Join(b.root, "tools"), goEnv, "go", "run", "./cilium/cmd/prepare", "--module", source); err != nil {
			return err
		}
		build := []string{"build", "-buildvcs=false", "-ldflags", "-s -w", "-o", dir + "/"}
		if err := errors.Join(
			run(ctx, source, goEnv, "go", append(build, "./cilium-dbg", "./plugins/cilium-cni", "./cilium-health/responder")...),
			run(ctx, b.root, goEnv, "go", append(build, "./test/lab/cmd/lab-clang")...)); err != nil {
			return err
		}
		agent, err := ciliumAgentBase(t, module, dir)
		if err != nil {
			return err
		}
		for _, i := range []image.Image{agent, {Name: "localhost/" + ciliumOperatorImage + ":base"}} {
			i.Arch = AMD64
			i.Env = []string{"HOME=/tmp"}
			repository, _, _ := strings.Cut(i.Name, ":")
			f, err := os.Create(filepath.Join(dir, path.Base(repository)+".tar"))
			if err != nil {
				return err
			}
			if err := errors.Join(i.Write(f), f.Close()); err != nil {
				return err
			}
		}
		return nil
	})
}

// ciliumAgentBase describes the agent's base image. built is the directory of the compiled programs.
func ciliumAgentBase(t trees, module ciliumModule, built string) (image.Image, error) {
	loader, target := image.Loader(AMD64)
	i := image.Image{
		Name: "localhost/" + ciliumAgentImage + ":base",
		Files: map[string]string{
			"bin/busybox":                     filepath.Join(t.busybox, busyboxPath),
			"usr/bin/cilium-dbg":              filepath.Join(built, "cilium-dbg"),
			"usr/bin/cilium-health-responder": filepath.Join(built, "responder"),
			"usr/bin/clang":                   filepath.Join(built, "lab-clang"),
			"opt/cni/bin/cilium-cni":          filepath.Join(built, "cilium-cni"),
			"init-container.sh":               filepath.Join(module.Dir, "images/cilium/init-container.sh"),
			"install-plugin.sh":               filepath.Join(module.Dir, "plugins/cilium-cni/install-plugin.sh"),
			"cni-uninstall.sh":                filepath.Join(module.Dir, "plugins/cilium-cni/cni-uninstall.sh"),
		},
		// Without the link var/run, the driver's journal would stay in the container.
		Links: map[string]string{
			loader: target, "var/run": "/run", "bin/bash": "/usr/bin/bash", "bin/sh": "/usr/bin/bash",
			"usr/bin/env": "/bin/busybox",
		},
	}
	for _, applet := range busyboxApplets {
		i.Links["bin/"+applet] = "busybox"
	}
	for _, name := range []string{"iptables", "ip6tables"} {
		for _, suffix := range []string{"", "-save", "-restore"} {
			i.Links["usr/sbin/"+name+suffix] = "xtables-nft-multi"
		}
	}
	extensions, err := fs.Glob(os.DirFS(t.base), hostLibraries+"/xtables/*.so")
	if err != nil {
		return i, err
	}
	programs := append(extensions, "usr/bin/bash", "usr/bin/ip", "usr/sbin/xtables-nft-multi")
	libraries, err := image.Libraries(t.base, programs...)
	if err != nil {
		return i, err
	}
	for _, file := range slices.Concat(programs, libraries) {
		i.Files[file] = filepath.Join(t.base, file)
	}
	return i, fs.WalkDir(os.DirFS(module.Dir), "bpf", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !strings.Contains(name, "tests/") {
			i.Files["var/lib/cilium/"+name] = filepath.Join(module.Dir, name)
		}
		return err
	})
}
