// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/cilium/networkdriver/test/lab/internal/cache"
)

// The runtime handlers that nodes have after [Lab.AddRuntimes].
const (
	// Crun and CurrentRunc are new enough for pods with user namespaces. Debian's runc, the default handler, is not.
	Crun        = "crun"
	CurrentRunc = "runc-current"
	// GVisor is a sandboxed runtime.
	GVisor = "runsc"
)

// condaRuntimes are the packages from conda-forge. Debian 12's crun is too old for containerd 2.
var condaRuntimes = []string{"crun=1.27", "runc=1.4.1"}

// ErrNoMicromamba means that the lab cannot download programs from conda-forge.
var ErrNoMicromamba = errors.New("the lab needs micromamba on the PATH to download crun and runc")

// crunScript starts crun. conda-forge builds it without eBPF, which device rules need with cgroup v2, so the script
// removes those rules from the container's configuration.
const crunScript = `#!/bin/sh
for arg; do
  [ "$previous" != --bundle ] || sed -i 's/"resources":{"devices":\[[^]]*\]/"resources":{"devices":[]/' "$arg/config.json"
  previous=$arg
done
exec /usr/local/libexec/crun "$@"
`

// gVisorScript starts runsc without its network stack. On the nodes' kernel, Debian's runsc mistakes the pod's network
// namespace for the host's and refuses to start.
const gVisorScript = `#!/bin/sh
exec /usr/local/libexec/runsc --network=none "$@"
`

const containerdConfigPath = "/etc/containerd/config.toml"

// AddRuntimes gives the nodes further runtime handlers, makes one of them the default, and restarts containerd. No
// pod may run while its handler changes, now or when [Lab.RemoveRuntimes] is called.
func (l *Lab) AddRuntimes(ctx context.Context, defaultHandler string) error {
	files, err := l.runtimeFiles(ctx)
	if err != nil {
		return fmt.Errorf("download the container runtimes: %w", err)
	}
	table := "plugins.'io.containerd.cri.v1.runtime'.containerd"
	if strings.HasPrefix(l.arts.Node.Containerd, "1.") {
		table = "plugins.'io.containerd.grpc.v1.cri'.containerd"
	}
	config := containerdConfig(l.arts.Node.Containerd, l.nodeOptions) +
		fmt.Sprintf("[%s]\n  default_runtime_name = '%s'\n", table, defaultHandler)
	// Debian has no containerd shim for gVisor. runsc also accepts the commands of runc.
	for _, handler := range []string{Crun, CurrentRunc, GVisor} {
		config += fmt.Sprintf("[%s.runtimes.%s]\n  runtime_type = 'io.containerd.runc.v2'\n"+
			"[%[1]s.runtimes.%[2]s.options]\n  BinaryName = '/usr/local/bin/%[2]s'\n"+
			"  Root = '/run/containerd/%[2]s'\n", table, handler)
	}
	for _, n := range l.Nodes() {
		for to, from := range files {
			if err := n.CopyFile(ctx, from, filepath.Join("/usr/local", to)); err != nil {
				return err
			}
		}
		for name, script := range map[string]string{Crun: crunScript, GVisor: gVisorScript} {
			if err := n.WriteFile(ctx, "/usr/local/bin/"+name, []byte(script), 0o755); err != nil {
				return err
			}
		}
		if _, err := n.Run(ctx, "ldconfig /usr/local/lib"); err != nil {
			return err
		}
	}
	return l.configureContainerd(ctx, config)
}

// RemoveRuntimes restores containerd's configuration.
func (l *Lab) RemoveRuntimes(ctx context.Context) error {
	return l.configureContainerd(ctx, containerdConfig(l.arts.Node.Containerd, l.nodeOptions))
}

func (l *Lab) configureContainerd(ctx context.Context, config string) error {
	for _, n := range l.Nodes() {
		if err := n.configureContainerd(ctx, config); err != nil {
			return err
		}
	}
	return nil
}

// runtimeFiles maps paths below a node's /usr/local to files in the cache.
func (l *Lab) runtimeFiles(ctx context.Context) (map[string]string, error) {
	if l.Arch() != AMD64 {
		return nil, fmt.Errorf("they are not available for %s", l.Arch())
	}
	packages, err := l.hostPackages()
	if err != nil {
		return nil, err
	}
	gVisor, err := packages.tree(ctx, GVisor, packages.archive.Newer, "runsc")
	if err != nil {
		return nil, err
	}
	conda, err := packages.cache.Ensure(ctx, cache.Artifact{Name: "runtimes", Inputs: condaRuntimes},
		func(ctx context.Context, dir string) error {
			if _, err := exec.LookPath("micromamba"); err != nil {
				return ErrNoMicromamba
			}
			args := []string{"create", "-q", "-y", "--always-copy", "-p", filepath.Join(dir, "env"), "-c", "conda-forge"}
			return run(ctx, dir, nil, "micromamba", append(args, condaRuntimes...)...)
		})
	if err != nil {
		return nil, err
	}
	files := map[string]string{
		"libexec/runsc":      filepath.Join(gVisor, "usr/bin/runsc"),
		"bin/" + CurrentRunc: filepath.Join(conda, "env/bin/runc"),
		"libexec/crun":       filepath.Join(conda, "env/bin/crun"),
	}
	for _, path := range []string{"lib/libcrun.so.0", "lib/libyajl.so.2", "lib/libseccomp.so.2"} {
		files[path] = filepath.Join(conda, "env", path)
	}
	return files, nil
}

// hostPackages returns the Debian packages for this machine's architecture.
func (l *Lab) hostPackages() (*packages, error) {
	b := &builder{cache: cache.Cache{Dir: l.arts.Node.Cache}, progress: newProgress(nil)}
	return b.packages(AMD64)
}

// configureContainerd restarts the node's containerd with a configuration.
func (n *Node) configureContainerd(ctx context.Context, config string) error {
	if err := n.WriteFile(ctx, containerdConfigPath, []byte(config), 0o644); err != nil {
		return err
	}
	return n.Restart(ctx, Containerd)
}
