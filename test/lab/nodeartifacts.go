// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/test/lab/internal/cache"
	"github.com/cilium/networkdriver/test/lab/internal/cpio"
	"github.com/cilium/networkdriver/test/lab/internal/debian"
	"github.com/cilium/networkdriver/test/lab/internal/guest"
	"github.com/cilium/networkdriver/test/lab/internal/kmod"
)

// NodeArtifacts holds the files from which nodes are built.
type NodeArtifacts struct {
	Kernel string // path of the kernel image
	Initrd string // path of the initial RAM disk
	Disk   string // path of the image of a new node's disk
	QEMU   string // root directory of QEMU and its libraries
	Cache  string // directory of the cache

	Root         string // directory with the files of the disk, for namespace nodes
	LabNode      string // path of a node's first program
	ModelKubelet string // path of the program that runs the pods of a namespace node

	Containerd   string // version
	KernelChoice string // as [BuildOptions.Kernel]
	Arch         string // as [BuildOptions.Arch]
}

// nodePackages are the Debian packages in a node's root file system: what
// kubelet, containerd and the CNI plugins call, and what people and tests use.
var nodePackages = []string{
	"bash", "ca-certificates", "coreutils", "dash", "e2fsprogs", "ethtool", "findutils", "grep", "gzip", "hostname",
	"iperf3", "iproute2", "iptables", "iputils-arping", "iputils-ping", "jq", "kmod", "less", "libc-bin", "mawk",
	"mount", "nftables", "pciutils", "procps", "runc", "sed", "tar", "tcpdump", "util-linux",
	"pigz", // containerd prefers it to Go's gzip, which unpacks images slowly in emulation
}

// nodeModules are the kernel modules that a node loads at boot. Others that
// are in its file system are loaded on demand.
var nodeModules = []string{
	"9p", "9pnet_virtio", "dummy", "igb", "igbvf", "nf_tables", "overlay", "veth", "vfio-pci", "virtio_net", "virtio_rng",
}

// extraModules are for iptables and for tests.
var extraModules = []string{
	"sctp",
	"8021q", "af_packet_diag", "bonding", "bridge", "br_netfilter", "ipvlan", "macvlan", "tun", "vrf", "vxlan", "nft_compat", "nft_chain_nat", "nft_ct", "nft_masq", "nft_nat", "nft_reject_inet", "nf_nat",
	"nf_conntrack", "xt_addrtype", "xt_comment", "xt_conntrack", "xt_mark", "xt_MASQUERADE", "xt_nat", "xt_tcpudp", "xt_multiport",
	"iptable_nat", "iptable_filter", "team", "ifb", "sch_ingress", "cls_bpf", "act_mirred", "vfio_iommu_type1", "xfrm_user", "nlmon",
	"crc32_generic", "ib_umad", "rdma_rxe", "rdma_ucm", "vhost_net", "loop",
	"nf_conntrack_bridge", "nft_meta_bridge", "nft_log", "nfnetlink_log",
	"sch_tbf", "cls_u32", "nft_limit", // for bandwidth limits
	// kube-proxy, portmap and the source check need these.
	"ip6t_REJECT", "ipt_REJECT", "nf_conntrack_netlink", "nft_fib_inet", "nft_numgen", "nft_reject_ipv4",
	"nft_reject_ipv6", "xt_nfacct", "xt_recent", "xt_statistic",
	// Cilium needs these.
	"inet_diag", "ip_set", "tcp_diag", "udp_diag", "xt_CT", "xt_socket", "xt_TPROXY",
}

// bootModules are what the initial RAM disk needs to find the disk.
var bootModules = []string{"virtio_pci", "virtio_blk", "ext4", "crc32c_generic"}

// Layout versions of the artifacts. Increase one when the code that builds its artifact changes.
const (
	packagesLayout = "1"
	diskLayout     = "4"
)

func (b *builder) nodeArtifacts(ctx context.Context) (*NodeArtifacts, error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("emulated nodes need root: for network namespaces, and to unpack packages")
	}
	t, err := b.trees(ctx)
	if err != nil {
		return nil, err
	}
	vmlinuz, err := kernelImage(t.kernel)
	if err != nil {
		return nil, err
	}
	labNode, err := b.program(ctx, "./test/lab/cmd/lab-node")
	if err != nil {
		return nil, err
	}
	var model string
	if b.opts.Arch == AMD64 && !b.opts.EmulatedOnly {
		model, err = b.program(ctx, "./test/hostnode/cmd/"+modelKubelet)
		if err != nil {
			return nil, err
		}
	}
	initrd, err := b.initrd(ctx, labNode, t.kernel, filepath.Join(t.qemu, busyboxPath))
	if err != nil {
		return nil, err
	}
	disk, err := b.disk(ctx, t)
	if err != nil {
		return nil, err
	}
	return &NodeArtifacts{
		Kernel: vmlinuz, Initrd: initrd, Disk: disk, QEMU: t.qemu, Cache: b.cache.Dir,
		Root: filepath.Join(filepath.Dir(disk), "root"), LabNode: labNode, ModelKubelet: model,
		Containerd: b.opts.Containerd, KernelChoice: b.opts.Kernel, Arch: b.opts.Arch,
	}, nil
}

const busyboxPath = "usr/bin/busybox"

// trees are directories of unpacked packages.
type trees struct {
	qemu                  string // QEMU and everything else that runs on this machine
	kernel, base, busybox string // for nodes
}

func (b *builder) trees(ctx context.Context) (t trees, _ error) {
	p, err := b.packages(AMD64)
	if err != nil {
		return t, err
	}
	t.qemu, err = p.tree(ctx, "qemu", p.archive.Newer, boards[b.opts.Arch].pkg, "busybox-static", "kmod")
	if err != nil {
		return t, err
	}
	if b.opts.Arch != AMD64 {
		p, err = b.packages(b.opts.Arch)
		if err != nil {
			return t, err
		}
	}
	t.kernel, err = p.kernel(ctx)
	if err != nil {
		return t, err
	}
	t.busybox, err = p.tree(ctx, "busybox", p.archive.Newer, "busybox-static")
	if err != nil {
		return t, err
	}
	t.base, err = p.tree(ctx, "base", p.archive.Release, nodePackages...)
	return t, err
}

func (b *builder) packages(arch string, only ...string) (*packages, error) {
	archive, err := debian.Open(filepath.Join(b.cache.Dir, "apt"), arch, only...)
	return &packages{builder: b, archive: archive}, err
}

// packages fetches packages of one archive.
type packages struct {
	*builder
	archive *debian.Archive
	updated bool
}

// tree unpacks packages and all they need.
func (p *packages) tree(ctx context.Context, name, suite string, names ...string) (string, error) {
	return p.fetch(ctx, name, append([]string{suite}, names...), func() ([]string, error) {
		return p.archive.Closure(ctx, suite, names...)
	})
}

// fetch unpacks the packages that resolve returns. The first build takes the mirror's versions and records them in the
// file "packages".
func (p *packages) fetch(ctx context.Context, name string, inputs []string, resolve func() ([]string, error)) (string, error) {
	a := cache.Artifact{Name: name, Inputs: append([]string{packagesLayout, p.archive.Release, p.archive.Arch}, inputs...)}
	return p.cache.Ensure(ctx, a, func(ctx context.Context, dir string) error {
		// Lists of an earlier build may name versions that the mirror has no longer.
		if !p.updated {
			p.progress.step("fetching package lists of Debian %s", p.archive.Release)
			if err := p.archive.Update(ctx); err != nil {
				return err
			}
			p.updated = true
		}
		list, err := resolve()
		if err != nil {
			return err
		}
		p.progress.step("fetching %d packages for %s", len(list), name)
		if err := p.archive.Fetch(ctx, dir, list...); err != nil {
			return err
		}
		if err := debian.Unpack(ctx, dir, dir); err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(dir, "packages"), []byte(strings.Join(list, "\n")+"\n"), 0o644)
	})
}

func modulesDir(kernel string) (string, error) {
	dirs, err := filepath.Glob(filepath.Join(kernel, "usr", "lib", "modules", "*"))
	if err != nil || len(dirs) != 1 {
		return "", fmt.Errorf("the kernel package has no modules: %v %v", dirs, err)
	}
	return dirs[0], nil
}

// program compiles one of the repository's programs for the nodes. Go's own cache knows whether the program changed.
// Each checkout has its own copy, because checkouts share the lab's cache.
func (b *builder) program(ctx context.Context, pkg string) (string, error) {
	dir := b.cache.Path(cache.Artifact{Name: "programs", Inputs: []string{b.root, b.opts.Arch}})
	path := filepath.Join(dir, filepath.Base(pkg))
	return path, run(ctx, b.root, append([]string{"GOARCH=" + b.opts.Arch}, goEnv...),
		"go", "build", "-buildvcs=false", "-ldflags", "-s -w", "-o", path, pkg)
}

// initrd packs the node's first program and the modules that it needs to find
// the disk.
func (b *builder) initrd(ctx context.Context, program, kernel, busybox string) (string, error) {
	init, err := os.ReadFile(program)
	if err != nil {
		return "", err
	}
	a := cache.Artifact{Name: "initrd", Inputs: []string{string(init), kernel, strings.Join(bootModules, " ")}}
	dir, err := b.cache.Ensure(ctx, a, func(ctx context.Context, dir string) error {
		b.progress.step("packing the initial RAM disk")
		modDir, err := modulesDir(kernel)
		if err != nil {
			return err
		}
		tree, err := kmod.Open(modDir, busybox)
		if err != nil {
			return err
		}
		modules, err := tree.Closure(ctx, b.available(bootModules)...)
		if err != nil {
			return err
		}
		f, err := os.Create(filepath.Join(dir, "initrd.gz"))
		if err != nil {
			return err
		}
		defer f.Close()
		zip, err := gzip.NewWriterLevel(f, gzip.BestSpeed)
		if err != nil {
			return err
		}
		w := cpio.NewWriter(zip)
		for _, d := range []string{"proc", "sys", "dev", "root", "modules"} {
			w.Dir(d)
		}
		w.File("init", init)
		for i, m := range modules {
			w.File(fmt.Sprintf("modules/%03d-%s.ko", i, m.Name), m.Data)
		}
		return errors.Join(w.Close(), zip.Close(), f.Close())
	})
	return filepath.Join(dir, "initrd.gz"), err
}

// disk makes the image of a new node's disk: its root file system with
// everything that runs on it. The same files stay in the directory root beside the image.
func (b *builder) disk(ctx context.Context, t trees) (string, error) {
	programs := map[string]string{}
	for _, c := range b.nodeComponents() {
		dir, err := b.build(ctx, c)
		if err != nil {
			return "", err
		}
		programs[c.name] = dir
	}
	a := cache.Artifact{Name: "disk", Inputs: []string{
		diskLayout, t.base, t.kernel, t.busybox, programs["kube"], programs["containerd"], programs["cni"],
		strings.Join(nodeModules, " "), strings.Join(b.onDemandModules(), " "),
	}}
	dir, err := b.cache.Ensure(ctx, a, func(ctx context.Context, dir string) error {
		b.progress.step("making the nodes' disk image")
		root := filepath.Join(dir, "root")
		if err := run(ctx, dir, nil, "cp", "--archive", t.base, root); err != nil {
			return err
		}
		for _, part := range []func() error{
			func() error { return trim(root) },
			func() error { return addPrograms(ctx, root, programs) },
			func() error { return b.addModules(ctx, root, t) },
			func() error { return addImages(root, filepath.Join(t.busybox, busyboxPath), b.opts.Arch) },
			func() error { return addSettings(root) },
		} {
			if err := part(); err != nil {
				return err
			}
		}
		return b.makeFileSystem(ctx, root, filepath.Join(dir, "disk.img"))
	})
	return filepath.Join(dir, "disk.img"), err
}

// makeFileSystem writes a sparse disk image with the files below root. Inode tables need no zeroing in a new file.
func (b *builder) makeFileSystem(ctx context.Context, root, image string) error {
	mke2fs, err := b.debianCommand(ctx, "e2fsprogs", "usr/sbin/mke2fs")
	if err != nil {
		return err
	}
	return run(ctx, "", nil, mke2fs[0],
		append(mke2fs[1:], "-q", "-t", "ext4", "-E", "lazy_itable_init=1,root_owner=0:0", "-d", root, image, "6G")...)
}

// trim removes the files that no node reads.
func trim(root string) error {
	for _, d := range []string{"doc", "man", "locale", "info", "lintian", "perl", "perl5", "zoneinfo", "bash-completion", "i18n"} {
		if err := os.RemoveAll(filepath.Join(root, "usr", "share", d)); err != nil {
			return err
		}
	}
	return nil
}

func addPrograms(ctx context.Context, root string, programs map[string]string) error {
	for from, to := range map[string]string{
		filepath.Join(programs["kube"], "kubelet"): "usr/local/bin",
		programs["containerd"] + "/.":              "usr/local/bin",
		programs["cni"] + "/.":                     "opt/cni/bin",
	} {
		to := filepath.Join(root, to)
		if err := os.MkdirAll(to, 0o755); err != nil {
			return err
		}
		if err := run(ctx, root, nil, "cp", "--archive", from, to); err != nil {
			return err
		}
	}
	return nil
}

// addModules copies modules, decompressed, and indexes them.
func (b *builder) addModules(ctx context.Context, root string, t trees) error {
	from, err := modulesDir(t.kernel)
	if err != nil {
		return err
	}
	tree, err := kmod.Open(from, filepath.Join(t.qemu, busyboxPath))
	if err != nil {
		return err
	}
	modules, err := tree.Closure(ctx, slices.Concat(nodeModules, b.onDemandModules())...)
	if err != nil {
		return err
	}
	version := filepath.Base(from)
	to := filepath.Join(root, "usr", "lib", "modules", version)
	for _, m := range modules {
		rel, err := filepath.Rel(from, m.Path)
		if err != nil {
			return err
		}
		path := filepath.Join(to, rel)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, m.Data, 0o644); err != nil {
			return err
		}
	}
	for _, index := range []string{"modules.builtin", "modules.builtin.modinfo", "modules.order"} {
		data, err := os.ReadFile(filepath.Join(from, index))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(to, index), data, 0o644); err != nil {
			return err
		}
	}
	depmod := append(loaderOf(t.qemu), "--argv0", "depmod", filepath.Join(t.qemu, "usr/bin/kmod"), "--basedir", root, version)
	return run(ctx, root, nil, depmod[0], depmod[1:]...)
}

// addSettings writes the files that the packages' install scripts would have
// written, and the lab's own.
func addSettings(root string) error {
	files := map[string]string{
		guest.ModulesFile:          strings.Join(nodeModules, "\n") + "\n",
		"/etc/modprobe.d/lab.conf": "# No links but those that are asked for.\noptions dummy numdummies=0\noptions bonding max_bonds=0\n",
		"/etc/passwd":              "root:x:0:0:root:/root:/bin/bash\nnobody:x:65534:65534:nobody:/nonexistent:/bin/false\n",
		"/etc/group":               "root:x:0:\nnogroup:x:65534:\n",
		"/etc/hosts":               "127.0.0.1 localhost\n",
		"/etc/resolv.conf":         "",
	}
	for path, content := range files {
		path = filepath.Join(root, path)
		if _, err := os.Stat(path); err == nil {
			continue // A server has the users of its daemons.
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			return err
		}
	}
	// A package ships /var/run as a directory, but on an installed system it is a symbolic link.
	if err := os.RemoveAll(filepath.Join(root, "var/run")); err != nil {
		return err
	}
	links := map[string]string{
		"usr/sbin/iptables": "xtables-nft-multi", "usr/sbin/iptables-save": "xtables-nft-multi",
		"usr/sbin/ip6tables": "xtables-nft-multi", "usr/sbin/iptables-restore": "xtables-nft-multi",
		"usr/sbin/ip6tables-save": "xtables-nft-multi", "usr/sbin/ip6tables-restore": "xtables-nft-multi",
		"usr/bin/sh": "dash", "usr/bin/awk": "mawk", "var/run": "/run",
	}
	for link, target := range links {
		if err := os.Symlink(target, filepath.Join(root, link)); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	for _, d := range []string{"proc", "sys", "dev", "run", "tmp", "root", "mnt", "share", "lab", "var/lib", "var/log", "etc/cni/net.d", "etc/cdi"} {
		if err := os.MkdirAll(filepath.Join(root, d), 0o755); err != nil {
			return err
		}
	}
	return nil
}
