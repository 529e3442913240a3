// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// DumpNftables returns the messages that answer an NFT_MSG_GET request for one family. A kernel without nftables has
// none.
func (c *Conn) DumpNftables(request int, family uint8) (objects [][]byte, err error) {
	socket, err := c.openSocket(unix.NETLINK_NETFILTER)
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

// DumpNftablesOfThread answers an NFT_MSG_GET request for all families in the calling thread's network namespace. It is
// for a pass over many pods: it reads into the caller's buffer, and keeps only what parse selects from the attributes.
func DumpNftablesOfThread[T any](request int, buffer []byte, parse func([]byte) (T, bool)) (kept []T, _ error) {
	// maxReads bounds the work for a pod with NET_ADMIN, which can add any number of objects.
	const maxReads, generalHeader = 16, 4
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	req := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|request, unix.NLM_F_DUMP)
	req.AddData(&nl.Nfgenmsg{})
	err = retry(func() (interrupted error) {
		kept = nil
		if _, err := unix.Write(fd, req.Serialize()); err != nil {
			return err
		}
		for range maxReads {
			n, err := unix.Read(fd, buffer)
			if err != nil {
				return err
			}
			messages, err := syscall.ParseNetlinkMessage(buffer[:n])
			if err != nil {
				return err
			}
			for _, m := range messages {
				if m.Header.Flags&unix.NLM_F_DUMP_INTR != 0 {
					interrupted = nl.ErrDumpInterrupted
				}
				switch m.Header.Type {
				case unix.NLMSG_DONE:
					return interrupted
				case unix.NLMSG_ERROR:
					return unix.Errno(-int32(nl.NativeEndian().Uint32(m.Data)))
				}
				if value, keep := parse(m.Data[generalHeader:]); keep {
					kept = append(kept, value)
				}
			}
		}
		return nil
	})
	return kept, err
}
