// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bugreport

import (
	"encoding/hex"
	"log/slog"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// Link is the kernel's description of a network interface.
type Link struct {
	Index     int      `json:"index"`
	Name      string   `json:"name"`
	AltNames  []string `json:"altNames,omitempty"`
	Kind      string   `json:"kind"`
	MAC       string   `json:"mac,omitempty"`
	MTU       int      `json:"mtu"`
	Flags     string   `json:"flags"`
	OperState string   `json:"operState"`
	// Master is the index of the link's master, such as a bond. Parent is the index of its lower link.
	Master int `json:"master,omitempty"`
	Parent int `json:"parent,omitempty"`
	// Device is the bus address of the hardware.
	Device string `json:"device,omitempty"`
	// VFs is a PF's VF table, as its driver reports it.
	VFs []netlink.VfInfo `json:"vfs,omitempty"`
	// RawVFTable is a PF's RTM_NEWLINK message without the netlink header, in hexadecimal. Unlike VFs, it shows which
	// attributes the driver leaves out.
	RawVFTable string `json:"rawVFTable,omitempty"`
	// VFError is the error from reading the VF table.
	VFError string `json:"vfError,omitempty"`
}

// ReadLinks returns the links in the current network namespace. In the agent's pod, that is the host network namespace.
func ReadLinks() ([]Link, error) {
	conn, err := rtlink.DialPath(slog.New(slog.DiscardHandler), "")
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	all, err := conn.List()
	if err != nil {
		return nil, err
	}
	links := make([]Link, 0, len(all))
	for _, l := range all {
		a := l.Attrs()
		link := Link{
			Index: a.Index, Name: a.Name, AltNames: a.AltNames, Kind: l.Type(), MAC: a.HardwareAddr.String(), MTU: a.MTU, Flags: a.Flags.String(),
			OperState: a.OperState.String(), Master: a.MasterIndex, Parent: a.ParentIndex, Device: a.ParentDev,
		}
		if a.ParentDev != "" {
			message, err := conn.VFTable(a.Index)
			if err == nil {
				err = link.addVFs(message)
			}
			if err != nil {
				link.VFError = err.Error()
			}
		}
		links = append(links, link)
	}
	return links, nil
}

// addVFs adds the VF table from the link's message. It keeps a message that it cannot decode.
func (l *Link) addVFs(message []byte) error {
	decoded, err := netlink.LinkDeserialize(nil, message)
	if err == nil {
		l.VFs = decoded.Attrs().Vfs
	}
	if err != nil || len(l.VFs) > 0 {
		l.RawVFTable = hex.EncodeToString(message)
	}
	return err
}
