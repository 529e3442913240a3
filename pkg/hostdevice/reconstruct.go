// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"errors"
	"net"
	"net/netip"
	"path"
	"slices"

	"github.com/containernetworking/cni/pkg/types"
	current "github.com/containernetworking/cni/pkg/types/100"
	"github.com/containernetworking/cni/pkg/version"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/nic"
)

// reconstruct builds a record for an attachment that has no readable record, because another version created the
// attachment or the file is damaged. It uses the NIC in the container that the configuration selects, or a NIC that a
// destroyed namespace left on the host under the container's interface name. It returns nil if there is neither. The
// record gets the NIC's addresses in the container and the addresses in the runtime's previous result.
func (c *call) reconstruct(host *nic.Place) (*record, error) {
	places := []*nic.Place{host}
	if c.args.Netns != "" {
		pod, err := nic.Open(c.log, c.args.Netns, "")
		switch {
		case errors.Is(err, netnamespace.ErrNone): // the namespace is destroyed, so its NICs are on the host
		case err != nil:
			return nil, err
		case pod.NS.ID == host.NS.ID:
			pod.Close()
			c.log.Warn("Ignoring the container's network namespace, because it is the host's", "netns", c.args.Netns)
		default:
			defer pod.Close()
			places = append(places, pod)
		}
	}
	for _, place := range places {
		links, err := place.List()
		if err != nil {
			return nil, err
		}
		for _, link := range links {
			name, ok := c.hostName(place, link, place == host)
			if !ok {
				continue
			}
			state, err := readState(place, link)
			if err != nil {
				return nil, err
			}
			rec := c.reconstructed(place, link, name, state)
			if rebindable(rec.NIC) {
				rec.Rebind, err = c.rebindAfter(host, place)
				if rec.Rebind != nil {
					rec.Rebind.BestEffort = true
				}
			}
			return rec, err
		}
	}
	return nil, nil
}

// hostName returns a link's original name on the host, and reports whether the configuration selects the link.
func (c *call) hostName(place *nic.Place, link netlink.Link, onHost bool) (string, bool) {
	attrs := link.Attrs()
	// The sub-plugin stores the original name in the alias.
	marked := attrs.Name == c.args.IfName && attrs.Alias != "" && nic.ValidateName(attrs.Alias) == nil
	if onHost && (!marked || attrs.Alias == attrs.Name) {
		return "", false
	}
	var chosen bool
	switch {
	case c.conf.deviceID != "":
		chosen = attrs.ParentDev == c.conf.deviceID
	case c.conf.hwAddr != nil:
		chosen = attrs.HardwareAddr.String() == c.conf.hwAddr.String()
	case c.conf.kernelPath != "":
		chosen = attrs.ParentDev == path.Base(c.conf.kernelPath)
	case c.conf.device != "":
		// Earlier versions did not rename the NIC. Match only hardware by name, because the container may have a
		// virtual link with the same name.
		chosen = (marked && attrs.Alias == c.conf.device) ||
			(attrs.Name == c.conf.device && place.Identify(link).Physical())
	}
	switch {
	case marked:
		return attrs.Alias, chosen
	case c.conf.device != "":
		return c.conf.device, chosen
	}
	return attrs.Name, chosen
}

func (c *call) reconstructed(place *nic.Place, link netlink.Link, name string, state hostState) *record {
	kept := state.Addresses[:0:0]
	for _, a := range append(state.Addresses, c.prevAddresses()...) {
		if a.ForPod() && !slices.ContainsFunc(kept, a.Same) {
			a.Label = "" // the label contains the container's name for the link
			kept = append(kept, a)
		}
	}
	state.Name = name
	state.Alias = new(string)
	state.AltNames = nil
	state.Addresses = kept
	state.Up = len(kept) > 0
	state.Promisc = false
	state.AllMulti = false
	rec := &record{
		Version: recordVersion, Network: c.conf.name, ContainerID: c.args.ContainerID, IfName: c.args.IfName,
		BootID: c.boot, NetNS: place.NS.Path, NetNSID: place.NS.ID, State: state,
	}
	rec.NIC = place.Identify(link)
	rec.NIC.Name = name
	return rec
}

// prevAddresses returns the addresses in the attachment's previous result, which the runtime passes back.
func (c *call) prevAddresses() (addrs []nic.Address) {
	if c.conf.prevResult == nil {
		return nil
	}
	result, err := c.previousResult()
	if err != nil {
		c.log.Warn("Cannot read the previous result", "error", err)
		return nil
	}
	for _, ip := range result.IPs {
		if a, ok := nic.AddressOf(netlink.Addr{IPNet: &ip.Address}); ok {
			a.Valid = nic.Forever
			a.Preferred = nic.Forever
			if a.Local.Is4() && a.PrefixLen < 31 {
				a.Broadcast = broadcastOf(ip.Address)
			}
			addrs = append(addrs, a)
		}
	}
	return addrs
}

// broadcastOf returns the last address of an IPv4 network, which the sub-plugin also uses as the broadcast address.
func broadcastOf(n net.IPNet) netip.Addr {
	last := slices.Clone(n.IP.To4())
	for i := range last {
		last[i] |= ^n.Mask[len(n.Mask)-len(last)+i]
	}
	addr, _ := netip.AddrFromSlice(last)
	return addr
}

func (c *call) previousResult() (*current.Result, error) {
	result, err := version.NewResult(c.conf.cniVersion, c.conf.prevResult)
	if err != nil {
		return nil, errorf(types.ErrDecodingFailure, "prevResult: %w", err)
	}
	converted, err := current.NewResultFromResult(result)
	if err != nil {
		return nil, errorf(types.ErrDecodingFailure, "prevResult: %w", err)
	}
	return converted, nil
}
