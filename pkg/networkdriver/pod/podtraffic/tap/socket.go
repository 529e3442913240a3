// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tap

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"os"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/kernel"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// packetSocket gets the frames that a link sends and receives. It does not make the link promiscuous.
type packetSocket struct {
	file       *os.File
	netns      string
	snapLength int
}

// swapped converts between the byte orders of the host and the network.
func swapped(n uint16) uint16 {
	if binary.NativeEndian.Uint16([]byte{0, 1}) == 1 {
		return n
	}
	return bits.ReverseBytes16(n)
}

func openPacketSocket(netns string, index, snapLength, memory int) (*packetSocket, error) {
	ns, err := netnamespace.Open(netns)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	var fd int
	err = kernel.OnOwnThread(func() (err error) {
		if err = unix.Setns(ns.FD, unix.CLONE_NEWNET); err == nil {
			fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	err = errors.Join(
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, memory/2), // The kernel doubles it.
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1),
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_AUXDATA, 1),
		unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: index, Protocol: swapped(unix.ETH_P_ALL)}))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("listen on interface %d: %w", index, err), unix.Close(fd))
	}
	return &packetSocket{os.NewFile(uintptr(fd), "packet socket"), netns, snapLength}, nil
}

// copyTo queues frames until the context ends, and closes the socket.
func (s *packetSocket) copyTo(ctx context.Context, q *queue, number int) {
	// burst is how many frames are read before the socket's losses and the context are looked at.
	const burst = 256
	defer s.file.Close()
	defer context.AfterFunc(ctx, panics.Guard(func() { _ = s.file.SetReadDeadline(time.Now()) }))()
	raw, err := s.file.SyscallConn()
	data := make([]byte, s.snapLength)
	control := make([]byte, 128)
	for err == nil {
		err = raw.Read(func(fd uintptr) (hasMore bool) {
			defer func() {
				if stats, err := unix.GetsockoptTpacketStats(int(fd), unix.SOL_PACKET, unix.PACKET_STATISTICS); err == nil {
					q.miss(uint64(stats.Drops))
				}
			}()
			for range burst {
				n, controlLength, _, from, err := unix.Recvmsg(int(fd), data, control, 0)
				if errors.Is(err, unix.EAGAIN) {
					return false
				}
				// A link that goes down causes one error, and the socket works again when the link is up.
				if address, ok := from.(*unix.SockaddrLinklayer); ok && err == nil {
					f := frameOf(data[:n], control[:controlLength], address)
					f.Interface = number
					q.add(f, s.netns)
				}
			}
			return true
		})
	}
}

// frameOf restores the frame as it is on the wire.
func frameOf(data, control []byte, from *unix.SockaddrLinklayer) traffic.Frame {
	f := traffic.Frame{Outgoing: from.Pkttype == unix.PACKET_OUTGOING, Data: data}
	var aux unix.TpacketAuxdata
	for len(control) > 0 {
		header, content, rest, err := unix.ParseOneSocketControlMessage(control)
		control = rest
		switch {
		case err != nil:
		case header.Level == unix.SOL_PACKET && len(content) >= int(unsafe.Sizeof(aux)):
			aux = *(*unix.TpacketAuxdata)(unsafe.Pointer(&content[0]))
		case header.Level == unix.SOL_SOCKET && len(content) >= int(unsafe.Sizeof(unix.Timespec{})):
			f.UnixNano = (*unix.Timespec)(unsafe.Pointer(&content[0])).Nano()
		}
	}
	switch {
	case from.Hatype != unix.ARPHRD_ETHER: // InfiniBand
		f.Data = withEthernet(swapped(from.Protocol), data[min(int(aux.Net), len(data)):])
	case aux.Status&unix.TP_STATUS_VLAN_VALID != 0 && len(data) >= ethernetLength: // The kernel keeps the outer tag apart.
		tag := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, aux.Vlan_tpid), aux.Vlan_tci)
		f.Data = slices.Concat(data[:macsLength], tag, data[macsLength:])
	}
	f.Length = max(int(aux.Len), len(data)) + len(f.Data) - len(data)
	return f
}
