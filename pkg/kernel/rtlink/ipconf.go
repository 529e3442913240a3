// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// IPConf has some of the sysctls of one link. A family that the kernel lacks has zero values.
type IPConf struct {
	ARPAnnounce int
	// HasIPv6 is true unless IPv6 is turned off on the link.
	HasIPv6 bool
	// RandomIPv6 is true if the kernel chooses IPv6 addresses that do not follow from the link's MAC address.
	RandomIPv6 bool
	// Token is the lower half of the addresses from SLAAC, or :: if the kernel chooses it.
	Token netip.Addr
	// HasHeardRouter is true once a router has answered the link's solicitation.
	HasHeardRouter bool
}

// The numbers of sysctls in linux/ip.h, which counts from 1, and in linux/ipv6.h.
const (
	confARPAnnounce                                              = 18
	confAcceptRA, confAutoconf, confUseTempaddr, confDisableIPv6 = 3, 5, 10, 26
)

// IPConf reads the sysctls of a link without entering its namespace.
func (c *Conn) IPConf(index int) (conf IPConf, _ error) {
	msg, err := c.linkMessage(index, extSkipStats)
	if err != nil {
		return conf, fmt.Errorf("read the sysctls of link %d: %w", index, err)
	}
	value := func(values []byte, n int) int {
		if len(values) < 4*(n+1) {
			return 0
		}
		return int(int32(nl.NativeEndian().Uint32(values[4*n:])))
	}
	spec := Nested(msg[unix.SizeofIfInfomsg:], unix.IFLA_AF_SPEC)
	conf.ARPAnnounce = value(Nested(spec, unix.AF_INET, unix.IFLA_INET_CONF), confARPAnnounce-1)
	v6 := Nested(spec, unix.AF_INET6, unix.IFLA_INET6_CONF)
	mode := Nested(spec, unix.AF_INET6, unix.IFLA_INET6_ADDR_GEN_MODE)
	conf.HasIPv6 = v6 != nil && value(v6, confDisableIPv6) == 0
	if conf.HasIPv6 {
		const modeNone = 1 // The modes above it hash a secret.
		conf.RandomIPv6 = (len(mode) > 0 && mode[0] > modeNone) ||
			(value(v6, confUseTempaddr) > 0 && value(v6, confAcceptRA) != 0 && value(v6, confAutoconf) != 0)
		const raReceived = 0x20 // IF_RA_RCVD
		conf.HasHeardRouter = value(Nested(spec, unix.AF_INET6, unix.IFLA_INET6_FLAGS), 0)&raReceived != 0
		conf.Token, _ = netip.AddrFromSlice(Nested(spec, unix.AF_INET6, unix.IFLA_INET6_TOKEN))
	}
	return conf, nil
}

// SetARPAnnounce sets the sysctl arp_announce of a link.
func (c *Conn) SetARPAnnounce(index, mode int) error {
	req, _ := linkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK, index)
	spec := nl.NewRtAttr(unix.IFLA_AF_SPEC, nil)
	spec.AddRtAttr(unix.AF_INET, nil).AddRtAttr(unix.IFLA_INET_CONF, nil).
		AddRtAttr(confARPAnnounce, nl.Uint32Attr(uint32(mode)))
	req.AddData(spec)
	if _, err := c.execute(req, 0); err != nil {
		return fmt.Errorf("set arp_announce of link %d: %w", index, err)
	}
	return nil
}

// SetToken sets [IPConf.Token]. The link must accept router advertisements.
func (c *Conn) SetToken(index int, token netip.Addr) error {
	req, _ := linkRequest(unix.RTM_SETLINK, unix.NLM_F_ACK, index)
	spec := nl.NewRtAttr(unix.IFLA_AF_SPEC, nil)
	spec.AddRtAttr(unix.AF_INET6, nil).AddRtAttr(unix.IFLA_INET6_TOKEN, token.AsSlice())
	req.AddData(spec)
	if _, err := c.execute(req, 0); err != nil {
		return fmt.Errorf("set the IPv6 token of link %d: %w", index, err)
	}
	return nil
}
