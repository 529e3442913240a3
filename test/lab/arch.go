// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

// The CPU architectures that nodes can have, as Go and Debian name them. The lab's host is amd64.
const (
	AMD64 = "amd64"
	ARM64 = "arm64"
)

// board holds the QEMU options for nodes of one architecture.
type board struct {
	// pkg is the Debian package that has the program.
	pkg, program string
	// cpu is the emulated CPU model. machine holds the remaining hardware options, including the IOMMU.
	cpu     string
	machine []string
	// boot is added to the kernel's command line.
	boot string
}

var boards = map[string]board{
	AMD64: {
		pkg: "qemu-system-x86", program: "qemu-system-x86_64",
		// Emulation takes a third less time without the CPU's kernel protection features and without the larger
		// registers, which are saved on every context switch. Emulated string instructions are no faster than loops.
		cpu:     "max,la57=off,smap=off,smep=off,umip=off,pku=off,xsave=off,avx=off,erms=off,fsrm=off",
		machine: []string{"-M", "q35,kernel-irqchip=split", "-device", "intel-iommu,intremap=on"},
		boot:    "console=ttyS0 intel_iommu=on",
	},
	ARM64: {
		pkg: "qemu-system-arm", program: "qemu-system-aarch64",
		cpu: "cortex-a72", // ARMv8.0, which releases are built for
		// With their registers above 4 GiB igb's VFs do not reach their PF.
		machine: []string{"-M", "virt,gic-version=3,iommu=smmuv3,highmem=off"},
		// Without ACPI, the kernel finds the IOMMU too late to enable ACS on the root ports.
		boot: "console=ttyAMA0 pci=config_acs=111x1@pci:1b36:000c",
	},
}

// Arch returns the nodes' CPU architecture. Programs that run on the nodes must be built for it.
func (l *Lab) Arch() string { return l.arts.Node.Arch }
