// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drift

import (
	"errors"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/nic"
)

// maxPodObjects is the number of links, addresses and rules, taken together, up to which a scan reads a pod. The kernel
// cannot filter their dumps, and a pod with NET_ADMIN can add any number.
const maxPodObjects = 10_000

var errCrowded = errors.New("the pod has too many links, addresses and rules")

// isCrowded reports whether the pod has more than maxPodObjects. It reads no more than that, and decodes none.
func isCrowded(m *links.Mover, netns string) bool {
	conn, err := rtlink.DialPath(m.Logger(), netns)
	if err != nil {
		return false // The read reports this.
	}
	defer conn.Close()
	count := 0
	for _, dump := range []struct {
		request, answer uint16
		header          nl.NetlinkRequestData
	}{
		{unix.RTM_GETRULE, unix.RTM_NEWRULE, &nl.RtMsg{}},
		{unix.RTM_GETADDR, unix.RTM_NEWADDR, nl.NewIfAddrmsg(unix.AF_UNSPEC)},
		{unix.RTM_GETLINK, unix.RTM_NEWLINK, nl.NewIfInfomsg(unix.AF_UNSPEC)},
	} {
		_, err := rtlink.Dump(conn, dump.request, dump.answer, func([]byte) ([]struct{}, error) {
			count++
			if count > maxPodObjects {
				conn.Close() // Nothing else ends a dump early.
				return nil, errCrowded
			}
			return nil, nil
		}, dump.header)
		if errors.Is(err, errCrowded) {
			m.Logger().Debug("Skipping the routes of a pod with too many links, addresses and rules", "netns", netns)
			return true
		}
	}
	return false
}

// glanceAt stands for the read of a link in a crowded pod. It notices only that the link has gone down or has come up.
func glanceAt(m *links.Mover, d Subject) (v verdict) {
	if !d.IsConfigured {
		return v
	}
	// The search for misplaced links deals with one that cannot be read.
	_ = m.WithPod(d.Attachment.NetNS, func(host, pod *nic.Place) error {
		state, err := readLinkState(host, pod.NS, d.Attachment.IfIndex)
		v.needsRestore = err == nil && state.up == (d.Attachment.Loss.Reason == claimdevices.ReasonInterfaceDown)
		return err
	})
	return v
}
