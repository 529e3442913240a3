// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/cilium/networkdriver/test/lab/internal/cache"
)

// The lab's default versions, which the go.mod files of components/kube and components/containerd pin.
const (
	DefaultKubernetes = "1.37.2"
	DefaultContainerd = "2.4.2"
)

// CacheEnv names the environment variable that sets the directory for Build's results. The default is
// cilium-network-driver/lab in the user's cache directory.
const CacheEnv = "NETWORKDRIVER_LAB_CACHE"

// Environment variables that select the Kubernetes, containerd and kernel versions, and the nodes' CPU architecture.
const (
	KubernetesEnv = "NETWORKDRIVER_LAB_KUBERNETES"
	ContainerdEnv = "NETWORKDRIVER_LAB_CONTAINERD"
	KernelEnv     = "NETWORKDRIVER_LAB_KERNEL"
	ArchEnv       = "NETWORKDRIVER_LAB_ARCH"
)

// The kernels that nodes can have. They come from the Debian mirror of this machine.
const (
	KernelNewest  = "newest"  // from backports if necessary: 6.12 on Debian 12
	KernelRelease = "release" // 6.1 on Debian 12
	KernelRDMA    = "rdma"    // 7.3 from the backports of Debian 13, whose Soft-RoCE works in all network namespaces
)

// ErrNotBuilt means that Build has not built the requested artifacts. Tests then skip.
var ErrNotBuilt = errors.New("the lab is not built: run `go run ./test/lab/cmd/lab build` first")

// BuildOptions are the options of Build. The zero value is valid.
type BuildOptions struct {
	// Kubernetes is the version without the v, such as 1.34.4. Empty means
	// $NETWORKDRIVER_LAB_KUBERNETES, or else DefaultKubernetes.
	Kubernetes string

	// Containerd is the version without the v, such as 1.7.35. Empty means
	// $NETWORKDRIVER_LAB_CONTAINERD, or else DefaultContainerd.
	Containerd string

	// Kernel is one of the Kernel constants. Empty means $NETWORKDRIVER_LAB_KERNEL, or else KernelNewest.
	Kernel string

	// Arch is AMD64 or ARM64. Empty means $NETWORKDRIVER_LAB_ARCH, or else AMD64.
	Arch string

	// Cache is the directory for the results. Empty means
	// $NETWORKDRIVER_LAB_CACHE, or else a directory in the user's cache.
	Cache string

	// ControlPlaneOnly leaves out what only the emulated nodes need.
	ControlPlaneOnly bool

	// EmulatedOnly leaves out what only namespace nodes need.
	EmulatedOnly bool

	// Progress gets one line per step; nil means none.
	Progress io.Writer
}

// Artifacts holds the results of Build.
type Artifacts struct {
	Bin        string // directory with kubectl and the programs of the control plane
	Kubernetes string // version
	Node       *NodeArtifacts
}

// builder holds what all steps of a build share.
type builder struct {
	opts     BuildOptions
	root     string // of the repository
	cache    cache.Cache
	progress *progress
}

func newBuilder(opts BuildOptions) (*builder, error) {
	root, err := moduleRoot()
	if err != nil {
		return nil, err
	}
	opts.Kubernetes, err = pinned(root, kubernetesPins,
		cmp.Or(opts.Kubernetes, os.Getenv(KubernetesEnv), DefaultKubernetes))
	if err != nil {
		return nil, err
	}
	opts.Containerd, err = pinned(root, containerdPins,
		cmp.Or(opts.Containerd, os.Getenv(ContainerdEnv), DefaultContainerd))
	if err != nil {
		return nil, err
	}
	opts.Kernel = cmp.Or(opts.Kernel, os.Getenv(KernelEnv), KernelNewest)
	if opts.Kernel != KernelNewest && opts.Kernel != KernelRelease && opts.Kernel != KernelRDMA {
		return nil, fmt.Errorf("kernel %q: want %s, %s or %s", opts.Kernel, KernelNewest, KernelRelease, KernelRDMA)
	}
	opts.Arch = cmp.Or(opts.Arch, os.Getenv(ArchEnv), AMD64)
	if opts.Arch != AMD64 && opts.Arch != ARM64 {
		return nil, fmt.Errorf("architecture %q: want %s or %s", opts.Arch, AMD64, ARM64)
	}
	opts.Cache, err = cacheDir(opts.Cache)
	if err != nil {
		return nil, err
	}
	return &builder{opts: opts, root: root, cache: cache.Cache{Dir: opts.Cache}, progress: newProgress(opts.Progress)}, nil
}

// cacheDir returns the directory of the lab's artifacts. The default is outside the checkout, so that a fresh clone
// reuses it. Checkouts can share it, because each artifact is named by a hash of its inputs.
func cacheDir(option string) (string, error) {
	if dir := cmp.Or(option, os.Getenv(CacheEnv)); dir != "" {
		return filepath.Abs(dir)
	}
	user, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find a directory for the lab's cache: %w; set %s", err, CacheEnv)
	}
	return filepath.Join(user, "cilium-network-driver", "lab"), nil
}

// Build builds the lab's artifacts from Go modules and Debian packages. The first build takes minutes. If nothing has
// changed, it takes less than two seconds.
func Build(ctx context.Context, opts BuildOptions) (*Artifacts, error) {
	b, err := newBuilder(opts)
	if err != nil {
		return nil, fmt.Errorf("lab build: %w", err)
	}
	return b.artifacts(ctx)
}

func (b *builder) artifacts(ctx context.Context) (*Artifacts, error) {
	arts := &Artifacts{Kubernetes: b.opts.Kubernetes}
	var err error
	if !b.opts.ControlPlaneOnly {
		// Fetch the packages first, so that a machine without access to them fails before it compiles for minutes.
		arts.Node, err = b.nodeArtifacts(ctx)
		if err != nil {
			return nil, fmt.Errorf("lab build: %w", err)
		}
	}
	arts.Bin, err = b.bin(ctx)
	if err != nil {
		return nil, fmt.Errorf("lab build: %w", err)
	}
	b.progress.step("built Kubernetes %s and containerd %s in %s", b.opts.Kubernetes, b.opts.Containerd, b.opts.Cache)
	return arts, nil
}

// bin gathers the control plane's programs in one directory of links.
func (b *builder) bin(ctx context.Context) (string, error) {
	for _, c := range controlPlaneComponents(b) {
		if _, err := b.build(ctx, c); err != nil {
			return "", err
		}
	}
	a, err := b.binArtifact()
	if err != nil {
		return "", err
	}
	return b.cache.Ensure(ctx, a, func(_ context.Context, dir string) error {
		for _, from := range a.Inputs {
			entries, err := os.ReadDir(from)
			if err != nil {
				return err
			}
			for _, e := range entries {
				if err := os.Symlink(filepath.Join(from, e.Name()), filepath.Join(dir, e.Name())); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func controlPlaneComponents(b *builder) []component { return []component{b.kube(), etcdComponent} }

// binArtifact has the directories of the components as inputs.
func (b *builder) binArtifact() (cache.Artifact, error) {
	bin := cache.Artifact{Name: "bin"}
	for _, c := range controlPlaneComponents(b) {
		a, err := b.artifact(c)
		if err != nil {
			return bin, err
		}
		bin.Inputs = append(bin.Inputs, b.cache.Path(a))
	}
	return bin, nil
}

// Built returns the control plane's artifacts if Build has made them for these
// options, and ErrNotBuilt otherwise.
func Built(opts BuildOptions) (*Artifacts, error) {
	b, err := newBuilder(opts)
	if err != nil {
		return nil, err
	}
	a, err := b.binArtifact()
	if err != nil {
		return nil, err
	}
	if !b.cache.Has(a) {
		return nil, ErrNotBuilt
	}
	return &Artifacts{Bin: b.cache.Path(a), Kubernetes: b.opts.Kubernetes}, nil
}

// moduleRoot returns the repository's directory, found from the working
// directory upwards: tests run in their package's directory.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for d := dir; ; d = filepath.Dir(d) {
		data, err := os.ReadFile(filepath.Join(d, "go.mod"))
		if err == nil && strings.HasPrefix(string(data), "module github.com/cilium/networkdriver\n") {
			return d, nil
		}
		if d == filepath.Dir(d) {
			return "", fmt.Errorf("%s is not inside the repository, whose sources the lab is built from", dir)
		}
	}
}

// run runs a program and waits for it. An error includes the end of its output.
func run(ctx context.Context, dir string, env []string, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		text := strings.TrimSpace(string(out))
		return fmt.Errorf("%s %s: %w\n%s", name, args[0], err, text[max(0, len(text)-4000):])
	}
	return nil
}
