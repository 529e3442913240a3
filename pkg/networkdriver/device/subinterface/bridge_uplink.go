// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/statedir"
)

// lastUplinks remembers an uplink of each bridge that has pods, because the kernel does not distinguish a bridge that
// has lost its last uplink from a private one. Each bridge has a file with the uplink's name. That name is not in a
// port's journal entry, because a health check can find it at any time, and the bridge's later ports need it too.
type lastUplinks struct {
	// dir has the files. If it is empty, a restart of the agent forgets the uplinks.
	dir string

	mu sync.Mutex // guards known and the files
	// known is keyed by the bridge's device name.
	known map[string]string
}

// UplinksDir is the subdirectory of the journal directory that has the files of [lastUplinks].
const UplinksDir = "uplinks"

func uplinksDir(journalDir string) string {
	if journalDir == "" {
		return ""
	}
	return filepath.Join(journalDir, UplinksDir)
}

// get returns "" for a bridge that has had no uplink.
func (u *lastUplinks) get(bridge string) (string, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if name, isKnown := u.known[bridge]; isKnown || u.dir == "" {
		return name, nil
	}
	name, err := statedir.Read(filepath.Join(u.dir, bridge), unix.IFNAMSIZ)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	u.keep(bridge, string(name))
	return string(name), err
}

// set forgets the bridge's uplink if the name is empty.
func (u *lastUplinks) set(bridge, name string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if known, isKnown := u.known[bridge]; isKnown && known == name {
		return nil
	}
	u.keep(bridge, name)
	switch {
	case u.dir == "":
		return nil
	case name == "":
		return statedir.Remove(filepath.Join(u.dir, bridge))
	}
	if err := statedir.Make(u.dir); err != nil {
		return err
	}
	return statedir.Write(filepath.Join(u.dir, bridge), []byte(name))
}

func (u *lastUplinks) keep(bridge, name string) {
	if u.known == nil {
		u.known = map[string]string{}
	}
	u.known[bridge] = name
}

// rememberUplink stops no pod if it fails, because only a report depends on the file.
func (p port) rememberUplink(uplinks []netlink.Link) {
	if len(uplinks) == 0 {
		return
	}
	if err := p.kernel.state.uplinks.set(p.parentDevice, uplinks[0].Attrs().Name); err != nil {
		p.kernel.log.Warn("Cannot record a bridge's uplink; its loss during a restart of the agent will not be reported",
			"bridge", p.parentName(), "error", err)
	}
}

// forgetUplink lets a bridge without pods become a private one.
func (p port) forgetUplink(h *rtlink.Conn) error {
	links, err := h.List()
	if err != nil {
		return err
	}
	bridge := slices.IndexFunc(links, func(l netlink.Link) bool { return hasName(l.Attrs(), p.parentName()) })
	if bridge >= 0 && slices.ContainsFunc(links, func(l netlink.Link) bool {
		return l.Attrs().MasterIndex == links[bridge].Attrs().Index && strings.HasPrefix(l.Attrs().Alias, aliasPrefix)
	}) {
		return nil
	}
	return p.kernel.state.uplinks.set(p.parentDevice, "")
}

// lostUplinkFaults reports a bridge that had an uplink. Its cause evicts no pod, because the change may be intended.
func (o observedPort) lostUplinkFaults() ([]types.Fault, error) {
	name, err := o.kernel.state.uplinks.get(o.parentDevice)
	if name == "" {
		return nil, err
	}
	return []types.Fault{{Cause: types.CauseBridgeFiltered, Of: types.OfPF, Message: problem.Sprintf(
		"the bridge %s has lost its last uplink, %s", o.bridge.Name, name).
		Fix("give the bridge an uplink again; it counts as private only after its last pod is gone")}}, nil
}
