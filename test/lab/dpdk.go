// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/cilium/networkdriver/test/lab/internal/image"
)

// DPDKImage is a container image with DPDK's dpdk-testpmd, the drivers for igb and virtio,
// and a shell. Nodes have it after [Lab.ImportDPDK].
const DPDKImage = "networkdriver.test/dpdk:1"

const testpmd = "usr/bin/dpdk-testpmd"

// dpdkPackages contain the program and the libraries that it loads at startup.
var dpdkPackages = []string{"dpdk-dev", "librte-net-e1000-23", "librte-net-virtio23", "librte-mempool-ring23"}

// dpdkDriver matches a driver file that DPDK loads, which is named by its ABI version, and captures its library name.
var dpdkDriver = regexp.MustCompile(`^(librte_(?:net_e1000|net_virtio|mempool_ring|bus_pci|bus_vdev)\.so\.\d+)\.\d+$`)

// ImportDPDK imports [DPDKImage] on the nodes, or on all. The first call builds it from Debian packages.
func (l *Lab) ImportDPDK(ctx context.Context, nodes ...*Node) error {
	return l.importPrograms(ctx, nodes,
		programs{image: DPDKImage, short: "dpdk", packages: dpdkPackages, choose: dpdkFiles})
}

// dpdkFiles returns the program, its drivers, the libraries of both, and the links by which it finds the drivers. Some
// drivers are also libraries of the program, and must not be included twice.
func dpdkFiles(root string) (files []string, links map[string]string, err error) {
	const libraries = "usr/lib/x86_64-linux-gnu"
	dirs, err := filepath.Glob(filepath.Join(root, libraries, "dpdk/pmds-*"))
	if err != nil || len(dirs) != 1 {
		return nil, nil, fmt.Errorf("the packages have no drivers: %v %v", dirs, err)
	}
	entries, err := os.ReadDir(dirs[0])
	if err != nil {
		return nil, nil, err
	}
	programs := []string{testpmd}
	links = map[string]string{}
	for _, e := range entries {
		if m := dpdkDriver.FindStringSubmatch(e.Name()); m != nil {
			programs = append(programs, filepath.Join(libraries, m[1]))
			links[filepath.Join(libraries, "dpdk", filepath.Base(dirs[0]), e.Name())] = "../../" + m[1]
		}
	}
	libs, err := image.Libraries(root, programs...)
	return append(programs, libs...), links, err
}
