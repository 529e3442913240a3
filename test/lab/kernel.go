// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
)

// rdmaKernelSuite is the Debian suite of [KernelRDMA].
const rdmaKernelSuite = "trixie-backports"

// kernel unpacks the kernel's packages without the programs that they depend on.
func (p *packages) kernel(ctx context.Context) (_ string, err error) {
	meta := "linux-image-" + p.archive.Arch
	suite := p.archive.Newer
	from := p
	switch p.opts.Kernel {
	case KernelRelease:
		suite = p.archive.Release
	case KernelRDMA:
		suite = rdmaKernelSuite
		from, err = p.packages(p.archive.Arch, suite)
		if err != nil {
			return "", err
		}
	}
	return from.fetch(ctx, "kernel", []string{suite, meta}, func() ([]string, error) {
		return from.archive.Parts(ctx, suite, meta)
	})
}

// kernelImage finds the kernel in its unpacked packages. Newer packages keep it beside the modules.
func kernelImage(root string) (string, error) {
	for _, pattern := range []string{"usr/lib/modules/*/vmlinuz", "boot/vmlinuz-*"} {
		if found, _ := filepath.Glob(filepath.Join(root, pattern)); len(found) == 1 {
			return found[0], nil
		}
	}
	return "", fmt.Errorf("the packages in %s have no kernel", root)
}

// available omits the modules that the chosen kernel has replaced by library functions.
func (b *builder) available(modules []string) []string {
	return slices.DeleteFunc(slices.Clone(modules), func(name string) bool {
		return b.opts.Kernel == KernelRDMA && (name == "crc32_generic" || name == "crc32c_generic")
	})
}

// onDemandModules returns the modules that a node has besides those that it loads at boot.
func (b *builder) onDemandModules() []string {
	modules := b.available(extraModules)
	if b.opts.Kernel == KernelRDMA {
		modules = append(modules, "sch_fq", "sch_mqprio") // the qdiscs of NICs in RDMA fabrics
	}
	return modules
}
