// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bugreport

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodecheck"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// sysfsValues lists the attributes whose values a report contains. For all other attributes the report has only the
// names, because reading them can block (sriov_numvfs), access the hardware (config, rom) or reveal serial numbers
// (vpd).
var sysfsValues = strings.Fields(`
	class vendor device revision subsystem_vendor subsystem_device numa_node
	sriov_totalvfs sriov_offset sriov_stride sriov_vf_device sriov_drivers_autoprobe
	type address addr_len addr_assign_type ifindex iflink dev_id dev_port mtu flags operstate carrier speed
	phys_port_name phys_switch_id
	fw_ver hca_type board_id node_type node_guid ibdev link_layer state phys_state rate`)

// sysfsSkipped lists the large directories that say nothing about a driver's behavior.
var sysfsSkipped = strings.Fields(`power msi_irqs queues statistics counters hw_counters gids gid_attrs pkeys`)

// sysfsFiles returns one file for each PF, which lists the sysfs directories of the PF and of its VFs.
func sysfsFiles(root string) (files []reportFile, err error) {
	addrs, err := nodecheck.PFAddresses(root)
	if err != nil {
		return nil, fmt.Errorf("sysfs: %w", err)
	}
	for _, addr := range addrs {
		files = append(files, reportFile{"sysfs/" + strings.ReplaceAll(addr, ":", "-") + ".txt",
			func(context.Context) ([]byte, error) {
				dir := sysfs.DeviceDir(root, "pci", addr)
				text := appendTree(nil, dir, "")
				vfs, err := filepath.Glob(filepath.Join(dir, "virtfn*"))
				for _, vf := range vfs {
					text = appendTree(text, vf, filepath.Base(vf))
				}
				return text, err
			}})
	}
	return files, nil
}

// appendTree appends a line for each file and symbolic link below dir, with the given prefix in front of each relative
// path.
func appendTree(text []byte, dir, prefix string) []byte {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Appendf(text, "%s/ (%v)\n", prefix, err)
	}
	for _, e := range entries {
		path, name := filepath.Join(dir, e.Name()), filepath.Join(prefix, e.Name())
		switch {
		case e.Type()&os.ModeSymlink != 0:
			target, _ := os.Readlink(path) // A link that has just disappeared has no target.
			text = fmt.Appendf(text, "%s -> %s\n", name, target)
		case e.IsDir():
			text = fmt.Appendf(text, "%s/\n", name)
			if !slices.Contains(sysfsSkipped, e.Name()) {
				text = appendTree(text, path, name)
			}
		case !slices.Contains(sysfsValues, e.Name()):
			text = fmt.Appendf(text, "%s\n", name)
		default:
			if value, err := sysfs.Attribute(path); err != nil {
				text = fmt.Appendf(text, "%s (%v)\n", name, err)
			} else {
				text = fmt.Appendf(text, "%s = %s\n", name, value)
			}
		}
	}
	return text
}
