// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rdmaport

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"strconv"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Devices is the directory class/infiniband of a sysfs. It shows the RDMA devices of one network namespace.
type Devices string

// Own shows the network namespace that this program started in.
const Own Devices = "/sys/class/infiniband"

// gidPoll is how often [Devices.AwaitGID] reads the GID table.
const gidPoll = 10 * time.Millisecond

// In calls read with the devices of the network namespace at the path. In exclusive mode, the host's sysfs does not
// show them.
func In(netns string, read func(Devices) error) error {
	view, err := sysfs.OfNamespace(netns)
	if err != nil {
		return fmt.Errorf("read the RDMA devices of %s: %w", netns, err)
	}
	defer view.Close()
	return read(Devices(view.Path("class/infiniband")))
}

// attribute returns "" for a file that cannot be read, such as the type of an unused GID.
func attribute(elem ...string) string {
	text, _ := sysfs.Attribute(filepath.Join(elem...))
	return text
}

// IsRoCE reports whether the port's GIDs stand for IP addresses. With InfiniBand and iWARP they do not.
func (d Devices) IsRoCE(p Port) bool {
	return attribute(p.in(string(d)), "link_layer") == "Ethernet" &&
		attribute(string(d), p.Device, "node_type") == "1: CA"
}

// AwaitGID returns the index of the RoCE v2 GID for an address of an interface. The kernel adds that GID from a work
// queue, a moment after the address.
func (d Devices) AwaitGID(ctx context.Context, p Port, ifName string, addr netip.Addr) (int, error) {
	for {
		if index, found := d.findGID(p, ifName, addr); found {
			return index, nil
		}
		if !concurrency.Sleep(ctx, gidPoll) {
			return 0, problem.Errorf("RDMA port %s has no RoCE v2 GID for %s on %s", p, addr, ifName).
				Fix("check that RoCE is enabled and that the port's GID table is not full")
		}
	}
}

func (d Devices) findGID(p Port, ifName string, addr netip.Addr) (index int, found bool) {
	for dir := p.in(string(d)); ; index++ {
		entry := strconv.Itoa(index)
		gid, err := netip.ParseAddr(attribute(dir, "gids", entry))
		if err != nil { // this is the end of the table, because an unused entry reads as zeros
			return 0, false
		}
		if gid.Unmap() == addr && attribute(dir, "gid_attrs/types", entry) == "RoCE v2" &&
			attribute(dir, "gid_attrs/ndevs", entry) == ifName {
			return index, true
		}
	}
}

// Counters returns the counters of the InfiniBand specification, added up over the device's ports. In shared mode,
// only the host's sysfs has them.
func (d Devices) Counters(device string) map[string]uint64 {
	counters := map[string]uint64{}
	files, _ := filepath.Glob(filepath.Join(string(d), device, "ports/*/counters/port_*"))
	for _, file := range files {
		if value, err := strconv.ParseUint(attribute(file), 10, 64); err == nil {
			counters[filepath.Base(file)] += value
		}
	}
	return counters
}
