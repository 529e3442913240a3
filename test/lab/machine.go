// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/cilium/networkdriver/test/lab/internal/cache"
	"github.com/cilium/networkdriver/test/lab/internal/guest"
	"github.com/cilium/networkdriver/test/lab/internal/proc"
)

// nodeMemory is a guest's RAM in MiB. With 4 GiB the guest has RAM above 4 GiB,
// and the mailbox interrupts of igb's VFs get lost: 2560 is known to work.
const nodeMemory = 2560

// kvmProbeTimeout is how long a guest may take to start with KVM. Where it
// works that is less than a second or two.
const kvmProbeTimeout = 20 * time.Second

// frugalKernel disables features that slow the emulator and that no test checks: hardening, security modules and
// accounting. Reprogramming a timer for each wait costs the emulator more than a periodic tick.
const frugalKernel = "mitigations=off init_on_alloc=0 hardened_usercopy=off randomize_kstack_offset=off norandmaps lsm=capability audit=0 psi=0 " +
	"nowatchdog preempt=none highres=off nohz=off"

const hostLibraries = "usr/lib/x86_64-linux-gnu"

// loaderOf returns the command prefix that runs a program from unpacked packages with their own libraries, not this
// machine's.
func loaderOf(tree string) []string {
	lib := filepath.Join(tree, hostLibraries)
	return []string{filepath.Join(lib, "ld-linux-x86-64.so.2"), "--library-path", lib}
}

// qemu returns the command line of QEMU.
func (a *NodeArtifacts) qemu(args ...string) (command []string, env []string) {
	command = append(loaderOf(a.QEMU), filepath.Join(a.QEMU, "usr/bin", boards[a.Arch].program))
	for _, d := range []string{"usr/share/qemu", "usr/share/seabios", "usr/lib/ipxe/qemu"} {
		command = append(command, "-L", filepath.Join(a.QEMU, d))
	}
	return append(command, args...), []string{
		"QEMU_MODULE_DIR=" + filepath.Join(a.QEMU, hostLibraries, "qemu"),
		"GLIBC_TUNABLES=glibc.malloc.hugetlb=1", // for QEMU's large, randomly accessed table of translated code
	}
}

func (n *Node) startMachine(ctx context.Context) error {
	if n.lab.processes.Alive(n.Name()) {
		return fmt.Errorf("node %s is on", n.Name())
	}
	if n.lab.HasNamespaceNodes() {
		return n.startNamespaces(ctx)
	}
	arts := n.lab.arts.Node
	board := boards[arts.Arch]
	args := []string{"-accel", "tcg", "-cpu", board.cpu}
	cpus := cmp.Or(n.lab.nodeOptions.CPUs, 1)
	if arts.Arch == AMD64 && mayUseKVM() && arts.kvmWorks(ctx) {
		args = []string{"-accel", "kvm", "-cpu", "host"}
		cpus = cmp.Or(n.lab.nodeOptions.CPUs, 2)
	}
	args = append(args, board.machine...)
	args = append(args, "-smp", fmt.Sprint(cpus),
		"-name", n.Name(), "-m", fmt.Sprint(nodeMemory),
		"-nodefaults", "-display", "none", "-serial", "file:"+n.ConsoleLog(),
		"-kernel", arts.Kernel, "-initrd", arts.Initrd,
		"-append", board.boot+" quiet panic=-1 "+frugalKernel,
		"-netdev", "tap,id=mgmt,ifname="+n.managementTap()+",script=no,downscript=no",
		"-device", "virtio-net-pci,romfile=,addr=1.0,multifunction=on,netdev=mgmt,mac="+n.managementMAC(),
		"-virtfs", "local,path="+n.guestDir()+",mount_tag="+guest.ConfigTag+",security_model=none,multidevs=remap",
		"-virtfs", "local,path="+n.lab.ShareDir()+",mount_tag="+guest.ShareTag+",security_model=none,readonly=on,multidevs=remap",
		"-drive", "file="+n.diskPath()+",if=none,id=disk,format=raw,cache=unsafe",
		"-device", "virtio-rng-pci",
		"-qmp", "unix:"+n.monitorSocket()+",abstract=on,server=on,wait=off",
	)
	if n.noACS {
		args = append(args, "-device", virtioModel+behindIOMMU+",romfile=,addr=1.1")
	}
	if n.front {
		args = append(args, "-device", "pcie-root-port,id=front,chassis=100,slot=100", "-device", "igb,id=infront,bus=front")
	}
	for _, u := range n.uplinks() {
		root := "pcie.0"
		if u.name == Uplink2 && n.lab.nodeOptions.SecondPCIeRoot {
			root = "root2"
			args = append(args, "-device", "pxb-pcie,id=root2,bus=pcie.0,bus_nr=128")
		}
		args = append(args,
			"-device", fmt.Sprintf("pcie-root-port,id=%s,bus=%s,chassis=%d,slot=%[3]d,disable-acs=%t",
				u.port(), root, u.number, n.noACS),
			"-netdev", "tap,id="+u.netdev()+",ifname="+u.tap+",script=no,downscript=no",
			"-device", u.nic().String(),
		)
	}
	// Without a bus, QEMU would choose the second PCIe root, which accepts only bridges.
	args = append(args, "-device", "virtio-blk-pci,drive=disk,bus=pcie.0")
	command, env := arts.qemu(args...)
	p, err := n.lab.spawner.Start(proc.Command{
		Name: n.Name(), Args: command, Env: env, Log: n.qemuLog(),
	})
	if err != nil {
		return err
	}
	n.lab.processes.Set(n.Name(), p)
	return n.lab.save()
}

func (n *Node) qemuLog() string { return filepath.Join(n.dir(), "qemu.log") }

func (n *Node) stopMachine() error {
	p := n.lab.processes.Get(n.Name())
	if p == nil {
		return nil
	}
	if err := p.Stop(0); err != nil {
		return err
	}
	n.lab.processes.Set(n.Name(), nil)
	n.agent.http.CloseIdleConnections()
	return nil
}

// mayUseKVM is false if the environment asks for emulation, so that results compare with those of machines without KVM.
func mayUseKVM() bool { return os.Getenv("NETWORKDRIVER_LAB_KVM") != "off" }

// kvmWorks reports whether a guest boots with KVM, because guests can crash even if /dev/kvm exists. The result is
// cached until this machine reboots.
func (a *NodeArtifacts) kvmWorks(ctx context.Context) bool {
	f, err := os.OpenFile("/dev/kvm", os.O_RDWR, 0)
	if err != nil {
		return false
	}
	f.Close()
	bootID, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return false
	}
	answer := cache.Artifact{Name: "kvm", Inputs: []string{string(bootID), a.Kernel, a.QEMU}}
	dir, err := cache.Cache{Dir: a.Cache}.Ensure(ctx, answer, func(ctx context.Context, dir string) error {
		return os.WriteFile(filepath.Join(dir, "answer"), []byte(fmt.Sprint(a.probeKVM(ctx))), 0o644)
	})
	if err != nil {
		return false
	}
	data, err := os.ReadFile(filepath.Join(dir, "answer"))
	return err == nil && string(data) == "true"
}

func (a *NodeArtifacts) probeKVM(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, kvmProbeTimeout)
	defer cancel()
	command, env := a.qemu("-accel", "kvm", "-cpu", "host", "-M", "q35,kernel-irqchip=split", "-m", "512",
		"-nodefaults", "-display", "none", "-no-reboot", "-serial", "stdio", "-device", "intel-iommu,intremap=on",
		"-kernel", a.Kernel, "-initrd", a.Initrd, "-append", "console=ttyS0 panic=-1 intel_iommu=on "+guest.ProbeArg)
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append(os.Environ(), env...)
	out := &watched{text: []byte("KVM internal error"), seen: cancel}
	cmd.Stdout = out
	cmd.Stderr = out
	// The process must exit with this program, and the kernel ties that to the thread that started it.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	err := cmd.Run()
	return err == nil && bytes.Contains(out.out.Bytes(), []byte(guest.ProbeAnswer))
}

// watched collects output, and calls seen once it contains the text. QEMU keeps running when KVM gives up on a guest.
type watched struct {
	out  bytes.Buffer
	text []byte
	seen func()
}

func (w *watched) Write(p []byte) (int, error) {
	n, err := w.out.Write(p)
	if bytes.Contains(w.out.Bytes(), w.text) {
		w.seen()
	}
	return n, err
}

// forget takes a node out of the lab's list.
func (l *Lab) forget(gone *Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var left []*Node
	for _, n := range l.nodes {
		if n != gone {
			left = append(left, n)
		}
	}
	l.nodes = left
}

// tail returns the end of a file, for messages.
func tail(path string) string {
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return "(none)"
	}
	if err != nil {
		return err.Error()
	}
	text := strings.TrimSpace(string(data))
	return text[max(0, len(text)-2000):]
}
