// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package rtlink

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// DumpNftables returns the messages that answer an NFT_MSG_GET request for one family. A kernel without nftables has
// none.
func (c *Conn) DumpNftables(request int, family uint8) (objects [][]byte, err error) {
	socket, err := nl.GetNetlinkSocketAt(c.ns, netns.None(), unix.NETLINK_NETFILTER)
	if errors.Is(err, unix.EPROTONOSUPPORT) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("open a netfilter socket in %s: %w", c.netns, err)
	}
	defer socket.Close()
	sockets := map[int]*nl.SocketHandle{unix.NETLINK_NETFILTER: {Socket: socket}}
	err = retry(func() (err error) {
		req := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|request, unix.NLM_F_DUMP)
		req.Sockets = sockets
		req.AddData(&nl.Nfgenmsg{NfgenFamily: family})
		objects, err = req.Execute(unix.NETLINK_NETFILTER, 0)
		return err
	})
	if errors.Is(err, unix.EINVAL) { // nfnetlink's answer for an unknown subsystem
		return nil, nil
	}
	return objects, err
}
