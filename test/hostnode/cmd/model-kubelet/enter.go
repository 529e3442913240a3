// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	goruntime "runtime"
	"slices"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

const (
	// containerInit is the name under which this program starts itself in a container's new namespaces.
	containerInit = "container-init"
	// scratchDir has the container's writable layer, in a mount that only the container has.
	scratchDir = "/run/model-kubelet/scratch"
	// failureFD is a pipe that gets the error, or is closed when the container's program starts.
	failureFD = 3
)

// fromNode are the directories that every container shares with the node. In /proc, the node has its own boot ID, and
// read-only mounts that protect the machine's kernel.
var fromNode = []string{"/dev", "/proc/irq", "/proc/sys/fs", "/proc/sys/kernel", "/proc/sys/vm"}

// containerSpec is the argument of containerInit, which inherits env.
type containerSpec struct {
	Image, NetNS, Hostname, ResolvConf string
	Args                               []string
	Mounts                             []oci.Mount
	env                                []string
}

// enterContainer replaces this program with the container's program, or exits.
func enterContainer() {
	goruntime.LockOSThread() // Only this thread enters the network namespace.
	unix.CloseOnExec(failureFD)
	var spec containerSpec
	err := json.Unmarshal([]byte(os.Args[1]), &spec)
	if err == nil {
		err = spec.run()
	}
	fmt.Fprint(os.NewFile(failureFD, "failure"), err)
	os.Exit(1)
}

func (s *containerSpec) run() error {
	if s.NetNS != "" {
		netns, err := os.Open(s.NetNS)
		if err := cmp.Or(err, unix.Setns(int(netns.Fd()), unix.CLONE_NEWNET)); err != nil {
			return fmt.Errorf("enter %s: %w", s.NetNS, err)
		}
	}
	// The container's mounts must not propagate to the node.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("separate the mounts from those of the node: %w", err)
	}
	mounts := s.Mounts
	for _, dir := range fromNode {
		mounts = append(mounts, oci.Mount{Source: dir, Destination: dir})
	}
	slices.SortFunc(mounts, func(a, b oci.Mount) int { return cmp.Compare(a.Destination, b.Destination) })
	// The sources are opened in the node's root, but mounted in the container's, whose symbolic links then apply.
	for i, m := range mounts {
		fd, err := unix.Open(m.Source, unix.O_PATH|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("open %s: %w", m.Source, err)
		}
		mounts[i].Source = fmt.Sprintf("/proc/self/fd/%d", fd)
	}
	if err := switchRoot(s.Image); err != nil {
		return err
	}
	err := errors.Join(mount("proc", "/proc", "proc", 0, ""), mount("sysfs", "/sys", "sysfs", unix.MS_RDONLY, ""),
		os.WriteFile("/etc/resolv.conf", []byte(s.ResolvConf), 0o644), unix.Sethostname([]byte(s.Hostname)))
	for _, m := range mounts {
		if info, statErr := os.Stat(m.Source); statErr == nil && !info.IsDir() {
			err = errors.Join(err, os.MkdirAll(filepath.Dir(m.Destination), 0o755))
			_ = unix.Mknod(m.Destination, unix.S_IFREG, 0) // The image may have the file.
		}
		err = errors.Join(err, mount(m.Source, m.Destination, "", unix.MS_BIND|unix.MS_REC, ""))
	}
	program, lookErr := exec.LookPath(s.Args[0])
	if err := errors.Join(err, lookErr); err != nil {
		return err
	}
	return fmt.Errorf("execute %s: %w", program, unix.Exec(program, s.Args, os.Environ()))
}

// switchRoot moves an overlay of the image onto the root as switch_root does. After a mere chroot, nsenter would find
// the node's root.
func switchRoot(image string) error {
	if err := mount("tmpfs", scratchDir, "tmpfs", 0, "mode=755"); err != nil {
		return err
	}
	if err := errors.Join(os.Mkdir(scratchDir+"/upper", 0o755), os.Mkdir(scratchDir+"/work", 0o755),
		mount("overlay", scratchDir+"/root", "overlay", 0,
			fmt.Sprintf("lowerdir=%s,upperdir=%s/upper,workdir=%[2]s/work", image, scratchDir)),
		os.Chdir(scratchDir+"/root")); err != nil {
		return err
	}
	return errors.Join(mount(".", "/", "", unix.MS_MOVE, ""), unix.Chroot("."), os.Chdir("/"))
}

func mount(source, target, fstype string, flags uintptr, options string) error {
	_ = os.MkdirAll(target, 0o755) // The target may be a file, and the mount reports one that is missing.
	if err := unix.Mount(source, target, fstype, flags, options); err != nil {
		return fmt.Errorf("mount %s: %w", target, err)
	}
	return nil
}
