// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package rtlink is the only place that lists links, addresses, routes and rules through rtnetlink(7). It also provides
// link requests that the netlink library lacks: a request that moves, renames and brings up a link at once, so that
// nobody sees an intermediate state, and lookups that fetch neither counters nor a PF's VF table.
//
// The kernel marks a dump as interrupted if something changed while it ran. Such a dump may omit objects that existed
// all along, and callers would treat them as deleted. This package therefore repeats interrupted dumps ([Dump]), so
// that no caller has to.
package rtlink

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"sync"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

const (
	// extVF requests a PF's VF table (RTEXT_FILTER_VF of linux/rtnetlink.h). The table can exceed the size of a
	// message, and some drivers query the card's firmware for each VF.
	extVF = 1 << 0
	// extSkipStats asks the kernel to omit the counters (RTEXT_FILTER_SKIP_STATS). With counters, the data of 256 VFs
	// does not fit into an attribute, whose length field has 16 bits.
	extSkipStats = 1 << 3
	// dumpAttempts is how many times an interrupted dump is tried.
	dumpAttempts = 10
)

// Conn is an rtnetlink socket in one network namespace. The calling thread enters that namespace only to create the
// socket. A Conn is safe for concurrent use.
type Conn struct {
	log    *slog.Logger
	netns  string // the namespace's path, for messages
	socket *nl.SocketHandle
	// ns is nil for the calling thread's namespace.
	ns *netnamespace.Namespace
	// model replaces the socket if it is not nil.
	model Model

	closing sync.Once

	// once guards the library's handle, which is opened on first use.
	once      sync.Once
	handle    *netlink.Handle
	handleErr error
}

// Dial opens a socket in the namespace. The caller may close the namespace afterwards. Each request is logged at debug
// level.
func Dial(log *slog.Logger, ns *netnamespace.Namespace) (*Conn, error) {
	own, err := ns.Clone()
	if err != nil {
		return nil, err
	}
	return dialIn(log, ns.Path, own)
}

// DialPath is [Dial] for the namespace at a path. An empty path means the calling thread's namespace, which does not
// need the capability to enter namespaces.
func DialPath(log *slog.Logger, path string) (*Conn, error) {
	if path == "" {
		return dialIn(log, "the current network namespace", nil)
	}
	ns, err := netnamespace.Open(path)
	if err != nil {
		return nil, err
	}
	return dialIn(log, path, ns)
}

// dialIn takes ownership of ns. nil means the calling thread's namespace.
func dialIn(log *slog.Logger, name string, ns *netnamespace.Namespace) (*Conn, error) {
	c := &Conn{log: log, netns: name, ns: ns}
	socket, err := c.openSocket(unix.NETLINK_ROUTE)
	if err != nil {
		if ns != nil {
			ns.Close()
		}
		return nil, fmt.Errorf("open an rtnetlink socket in %s: %w", name, err)
	}
	// Extended acknowledgements only add detail to errors, so a kernel that refuses them is acceptable.
	_ = socket.SetExtAck(true)
	c.socket = &nl.SocketHandle{Socket: socket}
	return c, nil
}

func (c *Conn) openSocket(protocol int) (socket *nl.NetlinkSocket, _ error) {
	err := c.inNamespace(func() (err error) {
		socket, err = nl.GetNetlinkSocketAt(netns.None(), netns.None(), protocol)
		return err
	})
	return socket, err
}

func (c *Conn) inNamespace(open func() error) error {
	if c.ns == nil {
		return open()
	}
	return c.ns.Do(open)
}

// CheckStrictly makes the kernel apply the filters of a [Dump], such as another namespace's ID, instead of ignoring
// them. The kernel may then refuse the requests of the other methods.
func (c *Conn) CheckStrictly() error {
	// Such a dump can fail, and the netlink library panics if the kernel adds an explanation to that failure.
	if err := c.socket.Socket.SetExtAck(false); err != nil {
		return err
	}
	return unix.SetsockoptInt(c.socket.Socket.GetFd(), unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 1)
}

// Close closes the socket. Further calls do nothing.
func (c *Conn) Close() { c.closing.Do(c.close) }

func (c *Conn) close() {
	if c.model != nil {
		return
	}
	c.once.Do(func() { c.handleErr = net.ErrClosed })
	if c.handle != nil {
		c.handle.Close()
	}
	c.socket.Close()
	if c.ns != nil {
		c.ns.Close()
	}
}

// library returns the netlink library's handle for the namespace.
func (c *Conn) library() (*netlink.Handle, error) {
	c.once.Do(func() {
		c.handleErr = c.inNamespace(func() (err error) {
			c.handle, err = netlink.NewHandle(unix.NETLINK_ROUTE)
			return err
		})
	})
	if c.handleErr != nil {
		return nil, fmt.Errorf("open an rtnetlink socket in %s: %w", c.netns, c.handleErr)
	}
	return c.handle, nil
}

var requestNames = map[uint16]string{
	unix.RTM_GETLINK:     "RTM_GETLINK",
	unix.RTM_NEWLINK:     "RTM_NEWLINK",
	unix.RTM_SETLINK:     "RTM_SETLINK",
	unix.RTM_NEWLINKPROP: "RTM_NEWLINKPROP",
	unix.RTM_DELLINKPROP: "RTM_DELLINKPROP",
	unix.RTM_DELLINK:     "RTM_DELLINK",
	unix.RTM_GETROUTE:    "RTM_GETROUTE",
	unix.RTM_NEWROUTE:    "RTM_NEWROUTE",
	unix.RTM_DELROUTE:    "RTM_DELROUTE",
	unix.RTM_GETADDR:     "RTM_GETADDR",
	unix.RTM_NEWADDR:     "RTM_NEWADDR",
	unix.RTM_DELADDR:     "RTM_DELADDR",
	unix.RTM_GETNEIGH:    "RTM_GETNEIGH",
	unix.RTM_NEWNEIGH:    "RTM_NEWNEIGH",
	unix.RTM_GETNEXTHOP:  "RTM_GETNEXTHOP",
	unix.RTM_GETQDISC:    "RTM_GETQDISC",
	unix.RTM_GETTFILTER:  "RTM_GETTFILTER",
}

// execute sends a request and returns the replies of the given type.
func (c *Conn) execute(req *nl.NetlinkRequest, answer uint16) (replies [][]byte, _ error) {
	err := c.iterate(req, answer, func(msg []byte) bool {
		replies = append(replies, msg)
		return true
	})
	return replies, err
}

// iterate sends a request, and calls take with each reply of the given type until take returns false.
func (c *Conn) iterate(req *nl.NetlinkRequest, answer uint16, take func(msg []byte) bool) error {
	c.prepare(req)
	if c.model == nil {
		return req.ExecuteIter(unix.NETLINK_ROUTE, answer, take)
	}
	replies, err := askModel(c.model, req)
	for _, msg := range replies {
		if !take(msg) {
			break
		}
	}
	return err
}

func (c *Conn) prepare(req *nl.NetlinkRequest) {
	c.log.Debug("rtnetlink request", "netns", c.netns, "request", requestNames[req.Type])
	req.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: c.socket}
}

// Request sends a request of a type such as RTM_NEWROUTE, with data as its header and attributes, and waits for the
// acknowledgement. flags are added to NLM_F_ACK. The error is or wraps the kernel's error.
func (c *Conn) Request(request, flags uint16, data ...nl.NetlinkRequestData) error {
	req := nl.NewNetlinkRequest(int(request), int(flags)|unix.NLM_F_ACK)
	req.Data = data
	_, err := c.execute(req, 0)
	return err
}

// Dump sends a dump request of a type such as RTM_GETROUTE, with data as its header and attributes. It decodes each
// reply with take and returns the results. If take fails, Dump stops and returns that error.
func Dump[T any](
	c *Conn, request, answer uint16, take func(msg []byte) ([]T, error), data ...nl.NetlinkRequestData,
) ([]T, error) {
	var list []T
	err := retry(func() error {
		list = nil
		req := nl.NewNetlinkRequest(int(request), unix.NLM_F_DUMP)
		for _, d := range data {
			req.AddData(d)
		}
		var takeErr error
		err := c.iterate(req, answer, func(msg []byte) bool {
			var some []T
			some, takeErr = take(msg)
			list = append(list, some...)
			return takeErr == nil
		})
		if takeErr != nil {
			return takeErr
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return list, nil
}

// retry repeats a dump while the kernel reports it as interrupted.
func retry(once func() error) error {
	var err error
	for range dumpAttempts {
		if err = once(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			return err
		}
	}
	return err
}

func linkRequest(msgType, flags, index int) (*nl.NetlinkRequest, *nl.IfInfomsg) {
	req := nl.NewNetlinkRequest(msgType, flags)
	info := nl.NewIfInfomsg(unix.AF_UNSPEC)
	info.Index = int32(index)
	req.AddData(info)
	return req, info
}

// ByIndex returns the link with the given index, or nil if there is none. Use [Conn.RequireIndex] unless a
// missing link is a normal result.
func (c *Conn) ByIndex(index int) (netlink.Link, error) {
	req, _ := linkRequest(unix.RTM_GETLINK, 0, index)
	return c.get(req, fmt.Sprintf("link with index %d", index))
}

// ByName returns the link that has the name as its interface name or as an alternative name, or nil if there is none.
// Use [Conn.RequireName] unless a missing link is a normal result.
func (c *Conn) ByName(name string) (netlink.Link, error) {
	req, _ := linkRequest(unix.RTM_GETLINK, 0, 0)
	attr := unix.IFLA_IFNAME // this attribute finds alternative names too
	if len(name) >= unix.IFNAMSIZ {
		attr = unix.IFLA_ALT_IFNAME // the name is too long for IFLA_IFNAME
	}
	req.AddData(nl.NewRtAttr(attr, nl.ZeroTerminated(name)))
	return c.get(req, fmt.Sprintf("link %q", name))
}

// RequireIndex is like [Conn.ByIndex], but a missing link is an error that wraps ENODEV.
func (c *Conn) RequireIndex(index int) (netlink.Link, error) {
	link, err := c.ByIndex(index)
	if err == nil && link == nil {
		err = fmt.Errorf("look up link with index %d in %s: %w", index, c.netns, unix.ENODEV)
	}
	return link, err
}

// RequireName is like [Conn.ByName], but a missing link is an error that wraps ENODEV.
func (c *Conn) RequireName(name string) (netlink.Link, error) {
	link, err := c.ByName(name)
	if err == nil && link == nil {
		err = fmt.Errorf("look up link %q in %s: %w", name, c.netns, unix.ENODEV)
	}
	return link, err
}

func (c *Conn) get(req *nl.NetlinkRequest, what string) (netlink.Link, error) {
	req.AddData(nl.NewRtAttr(unix.IFLA_EXT_MASK, nl.Uint32Attr(extSkipStats)))
	msgs, err := c.execute(req, unix.RTM_NEWLINK)
	switch {
	case errors.Is(err, unix.ENODEV):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("look up %s in %s: %w", what, c.netns, err)
	case len(msgs) != 1:
		return nil, fmt.Errorf("look up %s in %s: got %d replies, expected 1", what, c.netns, len(msgs))
	}
	return netlink.LinkDeserialize(nil, msgs[0])
}

// List returns all links of the namespace.
func (c *Conn) List() ([]netlink.Link, error) {
	return Links(c, func(msg []byte) (netlink.Link, error) { return netlink.LinkDeserialize(nil, msg) })
}

// Links lists all links of the namespace and decodes the message of each with decode.
func Links[T any](c *Conn, decode func(msg []byte) (T, error)) ([]T, error) {
	links, err := Dump(c, unix.RTM_GETLINK, unix.RTM_NEWLINK, func(msg []byte) ([]T, error) {
		link, err := decode(msg)
		return []T{link}, err
	}, nl.NewIfInfomsg(unix.AF_UNSPEC), nl.NewRtAttr(unix.IFLA_EXT_MASK, nl.Uint32Attr(extSkipStats)))
	if err != nil {
		return nil, fmt.Errorf("list links of %s: %w", c.netns, err)
	}
	return links, nil
}

// MaxMTU returns the largest MTU that a link accepts, or 0 if it has no limit.
func (c *Conn) MaxMTU(index int) (int32, error) {
	msg, err := c.linkMessage(index, extSkipStats)
	if err != nil {
		return 0, fmt.Errorf("read the largest MTU of link %d: %w", index, err)
	}
	for kind, value := range Walk(msg[unix.SizeofIfInfomsg:]) {
		if kind == unix.IFLA_MAX_MTU {
			return int32(min(nl.NativeEndian().Uint32(value), math.MaxInt32)), nil
		}
	}
	return 0, nil
}

// VFTable returns the raw link message of a PF, including its VF table (IFLA_VFINFO_LIST).
func (c *Conn) VFTable(pfIndex int) ([]byte, error) {
	msg, err := c.linkMessage(pfIndex, extVF|extSkipStats)
	if err != nil {
		return nil, fmt.Errorf("read the VFs of link %d: %w", pfIndex, err)
	}
	return msg, nil
}
