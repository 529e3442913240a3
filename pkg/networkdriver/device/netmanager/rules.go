// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netmanager

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/statedir/atomicfile"
)

// The rules sort after 90-netplan.rules, which sets NM_UNMANAGED too. systemd-networkd takes the first matching file.
const (
	linkRules   = "udev/rules.d/99-cilium-network-driver-links.rules"
	vfRules     = "udev/rules.d/99-cilium-network-driver-vfs.rules"
	networkFile = "systemd/network/00-cilium-network-driver.network"
)

const header = "# Written by the Cilium Network Driver's agent.\n"

// hide ends each rule. NetworkManager obeys the first property, and systemd-networkd from version 255 the second. The
// third is for [unmanagedNetwork], which must not match NM_UNMANAGED, because netplan sets that on the node's own NICs.
const hide = `ENV{NM_UNMANAGED}="1", ENV{ID_NET_MANAGED_BY}="io.cilium.networkdriver", ENV{CILIUM_NETWORK_DRIVER}="1"`

const unmanagedNetwork = "[Match]\nProperty=CILIUM_NETWORK_DRIVER=1\n[Link]\nUnmanaged=yes\n"

// udevDelay is how long udev may ignore a changed rule. It looks for changes before an event, but at most every three
// seconds (manager_reload in udev-manager.c).
const udevDelay = 3200 * time.Millisecond

// CoverLinks writes the files for the links that the agent creates, unless they are current.
func (h *Host) CoverLinks() {
	h.ShareLinks("", nil, nil)
	// netplan apply deletes this directory when it restarts NetworkManager. Its parent has secrets, and is not mounted.
	var dir unix.Stat_t
	if h.Enabled() && unix.Stat(filepath.Join(h.run, networkManagerStates), &dir) == nil && dir.Nlink == 0 {
		h.Report(networkManagerStates, v2alpha1.Problem{Impact: v2alpha1.ImpactNotice, Message: problem.Sprintf(
			"the agent no longer sees which interfaces NetworkManager has, because /run/%s was deleted", networkManagerStates).
			Fix("restart the agent")})
	}
}

// ShareLinks leaves some of the agent's links to the managers, by index, because the node uses them too. It replaces the
// source's earlier list. The hidden links leave all lists, because another source may no longer run.
//
// The rules recognize a link by the agent's marks, not by a name such as eth0.100. They are therefore in place before
// any pod starts, and never match a link of that name that an administrator creates.
func (h *Host) ShareLinks(source string, shared, hidden []int) {
	if !h.Enabled() {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	isHidden := func(index int) bool { return slices.Contains(hidden, index) }
	for other, indexes := range h.shared {
		h.shared[other] = slices.DeleteFunc(indexes, isHidden)
	}
	h.shared[source] = shared
	match := `SUBSYSTEM=="net", `
	var rules strings.Builder
	for _, source := range slices.Sorted(maps.Keys(h.shared)) {
		for _, index := range slices.Sorted(slices.Values(h.shared[source])) {
			fmt.Fprintf(&rules, sharedLink, index, source)
			match += fmt.Sprintf(`ENV{IFINDEX}!="%d", `, index)
		}
	}
	// A pod can give a NIC any group, alias or name, so only virtual links and IPoIB children count.
	const virtual = `DEVPATH=="/devices/virtual/*", `
	hashed := `KERNEL=="nd` + strings.Repeat("[0-9a-f]", 12) + `"`
	for _, mark := range []string{
		// A link gets its alias before it leaves the group, so this order misses none.
		fmt.Sprintf(virtual+`ATTR{netdev_group}=="%d"`, linkmark.UnfinishedGroup),
		virtual + `ATTR{ifalias}=="` + linkmark.AliasPrefix + `*"`,
		virtual + hashed, // The peer of a new veth has neither mark.
		`TEST=="parent", ` + hashed,
	} {
		rules.WriteString(match + mark + ", " + hide + "\n")
	}
	h.write(networkFile, unmanagedNetwork)
	h.write(linkRules, rules.String())
}

const sharedLink = "# The node may use link %d of %q.\n"

// readShared takes over the lists of the previous agent, so that the node keeps those links until the first scan.
func (h *Host) readShared() {
	for line := range strings.Lines(h.read(linkRules)) {
		var index int
		var source string
		if _, err := fmt.Sscanf(line, sharedLink, &index, &source); err == nil {
			h.shared[source] = append(h.shared[source], index)
		}
	}
}

// read returns a file's content, or "". The next write reports an unusable file.
func (h *Host) read(file string) string {
	if !h.Enabled() {
		return ""
	}
	data, _ := os.ReadFile(filepath.Join(h.run, file))
	return string(data)
}

var coveredVF = regexp.MustCompile(`DEVPATH=="\*/([^/]+)/net/\*"`)

// VFs returns the PCI addresses that the rules cover. The file is the only record, so it outlasts the agent.
func (h *Host) VFs() (addresses []string) {
	for _, match := range coveredVF.FindAllStringSubmatch(h.read(vfRules), -1) {
		addresses = append(addresses, match[1])
	}
	return addresses
}

// CoverVFs makes the rules cover exactly these PCI addresses, whatever name a VF has when it returns from a pod.
func (h *Host) CoverVFs(addresses []string) {
	if !h.Enabled() {
		return
	}
	var rules strings.Builder
	sorted := slices.Sorted(slices.Values(addresses))
	for _, addr := range slices.Compact(sorted) {
		if nic.IsPCIAddr(addr) { // A rule can run programs as root.
			fmt.Fprintf(&rules, `SUBSYSTEM=="net", DEVPATH=="*/%s/net/*", %s`+"\n", addr, hide)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.write(vfRules, rules.String())
}

// RemoveFiles removes the files that an agent has written, which it recognizes by their first line.
func (h *Host) RemoveFiles() (err error) {
	for _, file := range []string{linkRules, vfRules, networkFile} {
		if strings.HasPrefix(h.read(file), header) {
			err = errors.Join(err, os.Remove(filepath.Join(h.run, file)))
		}
	}
	return err
}

// write gives a file its content, or removes the file if that is empty. A failure is a problem of the node.
func (h *Host) write(file, content string) {
	path := filepath.Join(h.run, file)
	present, err := os.ReadFile(path)
	switch {
	case content == "" && os.IsNotExist(err):
		err = nil
	case content == "":
		err = os.Remove(path)
	case string(present) != header+content:
		if err = os.MkdirAll(filepath.Dir(path), 0o755); err == nil {
			err = atomicfile.Write(path, []byte(header+content), 0o644)
		}
	}
	if err == nil {
		h.report(file)
		return
	}
	if cause := errors.Unwrap(err); cause != nil {
		err = cause // The name of the temporary file would change the message each time.
	}
	h.report(file, v2alpha1.Problem{Impact: v2alpha1.ImpactDegraded, Message: problem.Sprintf(
		"network managers may take the driver's interfaces, because the agent cannot write %s: %v", path, err).
		Fix("restart the agent if that directory was recreated, as by netplan try; otherwise mount it writable")})
}

// AwaitLinkRules waits until udev applies the rules to a new link. It returns false if the context ends first.
func (h *Host) AwaitLinkRules(ctx context.Context) bool { return h.await(ctx, linkRules) }

// AwaitVFRules is [Host.AwaitLinkRules] for VFs.
func (h *Host) AwaitVFRules(ctx context.Context) bool { return h.await(ctx, vfRules) }

func (h *Host) await(ctx context.Context, file string) bool {
	if !h.Enabled() {
		return true
	}
	info, err := os.Stat(filepath.Join(h.run, file))
	return err != nil || concurrency.Sleep(ctx, min(udevDelay, udevDelay-time.Since(info.ModTime())))
}
