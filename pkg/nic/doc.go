// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package nic identifies a network interface, records its state on the host, and returns it from a pod to the host in
// that state. The network driver and the CNI plugin amd-host-device both use this package, so they follow the same
// rules.
//
// A NIC is recognized by its [Identity] and never by its name, which a pod can change.
//
// [Place.Restore] restores everything that a pod can change through rtnetlink and that survives a move between
// namespaces: name, alternative names, alias, group, MAC address, MTU, transmit queue length, GSO and GRO sizes, and
// the flags up, promiscuous, all-multicast and no-ARP. Each gets the value that it had on the host, so a host that
// captured all frames on a NIC continues to do so. A property that is missing from the recorded state stays unchanged.
//
// The [Settings] of ethtool(8) are read and restored separately ([Place.Settings], [Place.RestoreSettings]), because
// each needs a request to the driver and some need an answer from the card. The requests are ioctls, because netlink
// has no request for flow rules.
//
// Some state is cleared instead of restored. An XDP program other than the one recorded on the host is detached,
// because it would see the host's frames. A program that a process holds through a BPF link cannot be detached, which
// is logged. The host's program is not attached again, because it may no longer exist. On a move, the kernel itself
// drops addresses, multicast addresses, routes, rules, qdiscs and tc filters. Links that a pod stacked on the NIC in
// the same namespace (VLAN, macvlan, ipvlan, macsec), and their VLAN filters, are deleted before the move, because the
// kernel would let them keep using the NIC. A stacked link that the pod moved to yet another namespace is destroyed
// with that namespace.
//
// [Place.Fetch] looks for a NIC on the host, then in the namespaces that the caller names, then in all namespaces in
// use on the node. Finally it waits for the kernel, which cleans up a destroyed namespace in the background and moves
// its hardware links to the host. The wait lasts for [HostReturnTimeout] or until the context is cancelled. Fetch does
// not wait for a virtual link, which is destroyed with its namespace. Nor does it wait if sysfs shows that the device
// has no link at all, whichever driver it is bound to.
//
// If another link on the host has taken the NIC's name, the NIC returns under a temporary name such as netdrv0
// ([IsTempName]). The move must not fail for a reason that the terminating pod cannot fix.
package nic
