// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// maxMTU is more than any link has and keeps a record from holding nonsense.
const maxMTU = 1 << 20

// link is a claim's link on a parent.
type link struct {
	kernel  kernel
	manager types.DeviceManagerType
	name    string
	of      string // the parent's device
	// owner is a hash of whose it is. It is in the alias, so that another pod cannot pass its own link off as this one.
	owner string
	// on is nil where it is not known for sure.
	on *on
	// index is 0 before the link is made, and mtu the parent's.
	index int
	mtu   int
	mac   string // empty for an ipvlan link, which has its parent's
}

// on says how a link is made.
type on struct {
	Parent string `json:"parent"`
	Mode   string `json:"mode"`
}

// record is the form in claims' statuses and the journal.
type record struct {
	Name    string `json:"name"`
	Of      string `json:"of"`
	Owner   string `json:"owner"`
	IfIndex int    `json:"ifIndex"`
	MTU     int    `json:"mtu"`
	MAC     string `json:"mac,omitempty"`
	// On is in the journal only. Whoever may write a claim's status could have a link made on another NIC by it.
	On *on `json:"on,omitempty"`
}

var (
	_ types.Share = (*link)(nil)
	_ types.Noted = (*link)(nil)
)

// SharedName implements [types.Share].
func (l *link) SharedName() string { return l.of }

// IfName implements [types.Device].
func (l *link) IfName() string { return l.name }

// KernelIfName implements [types.Device].
func (l *link) KernelIfName() string { return hostName(l.name) }

// Attrs implements [types.Device]. The parent's are published.
func (l *link) Attrs() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute { return nil }

// Match implements [types.Device]. Pools are made of parents.
func (l *link) Match(*v2alpha1.CiliumNetworkDriverDeviceFilter) bool { return false }

// Link implements [types.Device].
func (l *link) Link() nic.Identity {
	return nic.Identity{Kind: l.manager.String(), Alias: aliasOf(l.name) + "/" + l.owner, Index: l.index}
}

// HostState implements [types.Device]. It has no MTU: what the link is on may have less than the parent had, and a link that cannot be
// restored is never freed.
func (l *link) HostState() nic.State {
	if l.index == 0 {
		return nic.State{}
	}
	return nic.State{Name: hostName(l.name), MAC: l.mac}
}

// Validate implements [types.Device].
func (l *link) Validate(cfg types.DeviceConfig) error {
	tag := cfg.Tag()
	switch {
	case cfg.Driver != "" || cfg.Vhost:
		return fmt.Errorf("driver: a %s link is no device that a program could drive; leave driver and vhost out", l.manager)
	case cfg.RDMA:
		return fmt.Errorf("rdma: a %s link has no RDMA device; leave the parameter out", l.manager)
	case cfg.KeepAddresses:
		return fmt.Errorf("keepAddresses: a %s link has no addresses of its own to keep; leave the parameter out", l.manager)
	case !cfg.Rights().IsZero():
		return fmt.Errorf("network: %s has settings for VFs (spec.vf), which a %s link is not", cfg.Network, l.manager)
	case tag.Priority != 0 || tag.Protocol != "" && tag.Protocol != v2alpha1.VlanProtocol8021Q:
		return fmt.Errorf("network: %s has a priority or a protocol for its VLAN, which only VFs can have", cfg.Network)
	case tag.VLAN != 0 && l.on != nil && l.on.Mode == "L3":
		return fmt.Errorf("vlan: the node routes for L3 links of %s, and is not in VLAN %d; have an administrator share it by L2 links", l.on.Parent, tag.VLAN)
	case l.mtu != 0 && cfg.MTU() > l.mtu:
		return fmt.Errorf("mtu: %d is more than the parent of the %s link has, %d", cfg.MTU(), l.manager, l.mtu)
	}
	return nil
}

// Setup implements [types.Device]. It makes the link, and again if the link of a prepared device has ended with a pod's network
// namespace; the device it returns knows the new one. What was left of an earlier Setup that nobody remembers is replaced.
func (l *link) Setup(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	if err := l.Validate(cfg); err != nil {
		return nil, err
	}
	if l.on == nil {
		return nil, errors.New("it is not known any more which NIC its link was on: delete the pod, so that its claim is prepared anew")
	}
	index, err := l.kernel.add(ctx, l, cfg)
	if err != nil {
		return nil, fmt.Errorf("make %s link on %s: %w", l.manager, l.on.Parent, err)
	}
	made := *l
	made.index = index
	return &made, nil
}

// Free implements [types.Device].
func (l *link) Free(ctx context.Context, cfg types.DeviceConfig) error {
	if err := l.kernel.remove(ctx, l, cfg.VLAN()); err != nil {
		return fmt.Errorf("remove %s link %s: %w", l.manager, l.name, err)
	}
	return nil
}

// Merge implements [types.Device]. A link is never discovered.
func (l *link) Merge(types.Device) types.Device { return l }

func (l *link) record() record {
	return record{Name: l.name, Of: l.of, Owner: l.owner, IfIndex: l.index, MTU: l.mtu, MAC: l.mac}
}

// MarshalJSON implements [json.Marshaler].
func (l *link) MarshalJSON() ([]byte, error) { return json.Marshal(l.record()) }

// MarshalNote implements [types.Noted].
func (l *link) MarshalNote() ([]byte, error) {
	r := l.record()
	r.On = l.on
	return json.Marshal(r)
}

// RestoreNote implements [types.Noted].
func (l *link) RestoreNote(note []byte) (types.Device, error) {
	r, err := decode(note)
	if err != nil {
		return nil, err
	}
	if r.On == nil || nameOf(l.manager, r.On.Parent) != l.of {
		return nil, fmt.Errorf("%s link %s: on is missing, or not what the link is of", l.manager, l.name)
	}
	restored := *l
	restored.on = r.On
	return &restored, nil
}

func decode(data []byte) (record, error) {
	var r record
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&r); err != nil {
		return record{}, fmt.Errorf("decode link: %w", err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return record{}, errors.New("decode link: data after its end")
	}
	return r, nil
}

// decode decodes a link that need not be made, and does not believe what it would be made on. Whoever may write a claim's status may
// have written it.
func (m *Manager) decode(data []byte) (*link, error) {
	r, err := decode(data)
	if err != nil {
		return nil, err
	}
	if len(validation.IsDNS1123Label(r.Name)) > 0 || !strings.HasPrefix(r.Of, m.kind.String()+"-") || !strings.HasPrefix(r.Name, r.Of+"-") {
		return nil, fmt.Errorf("%s link: name %.64q is none of a link of %.64q", m.kind, r.Name, r.Of)
	}
	return &link{kernel: m.kernel, manager: m.kind, name: r.Name, of: r.Of, owner: r.Owner, index: r.IfIndex, mtu: r.MTU, mac: r.MAC}, nil
}

// checkMade refuses what no link that was made can have.
func (l *link) checkMade() error {
	switch {
	case l.index <= 0 || l.index > 1<<31-1:
		return fmt.Errorf("%s link %s: ifIndex %d is not an interface index", l.manager, l.name, l.index)
	case l.mtu <= 0 || l.mtu > maxMTU:
		return fmt.Errorf("%s link %s: mtu %d is not in 1..%d", l.manager, l.name, l.mtu, maxMTU)
	case l.manager != types.DeviceManagerTypeMacvlan:
		if l.mac != "" {
			return fmt.Errorf("%s link %s: mac is not its own", l.manager, l.name)
		}
		return nil
	}
	mac, err := net.ParseMAC(l.mac)
	if err != nil || len(mac) != 6 || mac.String() != l.mac || mac[0]&3 != 2 {
		return fmt.Errorf("%s link %s: mac %.64q is not one that this driver makes", l.manager, l.name, l.mac)
	}
	return nil
}
