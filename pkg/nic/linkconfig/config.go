// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package linkconfig records the configuration that the kernel drops when a link changes its network namespace, and
// applies that configuration again on the host or in a pod. [Survey] finds the configuration that cannot be recorded.
//
// Addresses, routes and neighbors are kept as the kernel's own rtnetlink messages and sent back in that form. An option
// therefore survives even if this package does not know it.
package linkconfig

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/nic"
)

// maxDecodedSize limits the decompressed form of a stored configuration, in bytes.
const maxDecodedSize = 16 << 20

// Config is the configuration of one link. It is immutable, and valid until the node reboots.
type Config struct {
	record
	// inPod is set by [Config.ForPod].
	inPod bool
}

// record is the stored part of a [Config].
type record struct {
	// Name is the name that the link had. The labels of its addresses start with it.
	Name string `json:"name,omitempty"`
	// Time is the value of [nic.SinceBoot] from which the lifetimes count.
	Time int64 `json:"time"`
	// Addresses are in the order in which they must be added.
	Addresses []address `json:"addresses,omitempty"`
	Routes    []route   `json:"routes,omitempty"`
	// HasPrefixRoutes is true if Routes includes the routes that the kernel adds for the subnets of the addresses.
	HasPrefixRoutes bool       `json:"hasPrefixRoutes,omitempty"`
	Neighbors       []neighbor `json:"neighbors,omitempty"`
	// MACs are the additional unicast and multicast addresses that the link receives frames for.
	MACs []net.HardwareAddr `json:"macs,omitempty"`
	// Token is the interface identifier for IPv6 autoconfiguration (ip-token(8)).
	Token   netip.Addr `json:"token,omitzero"`
	Sysctls Sysctls    `json:"sysctls,omitempty"`

	// The following exist only on the host.

	Multipath []hopSet `json:"multipath,omitempty"`
	// Nexthops are the link's nexthop objects, Groups contain them, and NexthopRoutes use either.
	Nexthops      []message `json:"nexthops,omitempty"`
	Groups        []hopSet  `json:"groups,omitempty"`
	NexthopRoutes []route   `json:"nexthopRoutes,omitempty"`
	Qdiscs        []qdisc   `json:"qdiscs,omitempty"`
}

// HasHops reports whether the link is a next hop of a multipath route, or has a nexthop object.
func (c *Config) HasHops() bool { return len(c.Multipath)+len(c.Nexthops) > 0 }

// FromAddressing builds a [Config] for a link of which only the addresses, routes and sysctls are known.
func FromAddressing(a nic.Addressing, sysctls Sysctls) *Config {
	r := record{Time: a.Read, Sysctls: sysctls}
	for _, addr := range a.Addresses {
		if !addr.Temporary {
			r.Addresses = append(r.Addresses, addressFrom(addr))
		}
	}
	r.Addresses = inOrderOfAdding(r.Addresses)
	for _, one := range a.Routes {
		r.Routes = append(r.Routes, routeFrom(one))
	}
	return &Config{record: r}
}

// ForPod returns the configuration for the link in a pod. Routes of tables other than main and local move into the
// given table. [Config.AddRoutes] then refuses a route that competes with a route of another link.
func (c *Config) ForPod(table int) *Config {
	pod := &Config{record: c.record, inPod: true}
	pod.Routes = slices.Clone(c.Routes)
	for i, r := range pod.Routes {
		if r.table() != unix.RT_TABLE_MAIN && r.table() != unix.RT_TABLE_LOCAL {
			r = r.inTable(uint32(table))
		}
		r.Leads = false
		pod.Routes[i] = r
	}
	return pod
}

// HasRoutesIn reports whether any route is in the table.
func (c *Config) HasRoutesIn(table int) bool {
	return slices.ContainsFunc(c.Routes, func(r route) bool { return r.table() == uint32(table) })
}

// PodSysctls returns the sysctls for an interface in a pod, by path below /proc/sys/net. It omits the IPv6 MTU, which
// the kernel resets when the link gets its carrier.
func (c *Config) PodSysctls(ifName string) map[string]string {
	files := map[string]string{}
	for key, value := range c.Sysctls {
		if key != ipv6MTU {
			files[sysctlPath("", ifName, key)] = value
		}
	}
	return files
}

// age returns the seconds by which the recorded lifetimes have shrunk.
func (c *Config) age() uint32 { return nic.Elapsed(c.Time, nic.SinceBoot()) }

// MarshalJSON compresses the configuration, because the messages are much alike and a journal entry has a size limit.
func (c *Config) MarshalJSON() ([]byte, error) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if err := errors.Join(json.NewEncoder(w).Encode(c.record), w.Close()); err != nil {
		return nil, err
	}
	return json.Marshal(packed.Bytes())
}

// UnmarshalJSON decodes and validates the result of [Config.MarshalJSON].
func (c *Config) UnmarshalJSON(data []byte) error {
	var packed []byte
	if err := json.Unmarshal(data, &packed); err != nil {
		return err
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(r, maxDecodedSize))
	}
	if err == nil {
		err = json.Unmarshal(data, &c.record)
	}
	if err == nil {
		err = c.validate()
	}
	if err != nil {
		return fmt.Errorf("the configuration of the interface is damaged: %w", err)
	}
	return nil
}

// validate checks what this package relies on. The kernel checks the rest.
func (r record) validate() error {
	switch {
	case slices.ContainsFunc(r.Addresses, func(a address) bool {
		return len(a.Header) != unix.SizeofIfAddrmsg || len(a.Attrs[unix.IFA_CACHEINFO]) != unix.SizeofIfaCacheinfo
	}):
		return errors.New("an address is incomplete")
	case !haveHeaders(r.Routes, unix.SizeofRtMsg), !haveHeaders(r.NexthopRoutes, unix.SizeofRtMsg),
		!haveHeaders(r.Multipath, unix.SizeofRtMsg):
		return errors.New("a route is incomplete")
	case slices.ContainsFunc(slices.Concat(r.Multipath, r.Groups), hopSet.hasDamagedHop):
		return errors.New("a next hop is incomplete")
	case !haveHeaders(r.Qdiscs, nl.SizeofTcMsg):
		return errors.New("a qdisc is incomplete")
	case !haveHeaders(r.Neighbors, unix.SizeofNdMsg):
		return errors.New("a neighbor is incomplete")
	}
	return r.Sysctls.validate()
}
