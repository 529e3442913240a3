// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Any host on the L2 segment can answer, so these limits apply to every reply.
const (
	// minLeaseTime keeps a server from making the agent renew and write its journal all the time.
	minLeaseTime = 20 * time.Second
	// maxLeaseTime replaces a longer or infinite lease time.
	maxLeaseTime = 365 * 24 * time.Hour
	// minPrefixLen keeps a subnet mask from acting as a default route.
	minPrefixLen = 8
	maxRoutes    = 32
	// firstMetric plus the interface's index is the metric of the lease's routes. Those routes then collide neither
	// with the routes of eth0, which take precedence, nor with those of another lease.
	firstMetric = 1000
)

// reply is a server's message, and the hardware address that it came from.
type reply struct {
	*dhcpv4.DHCPv4
	from net.HardwareAddr
}

// lease checks an offer or an acknowledgement and returns its lease, without routes. The lease runs from the time at
// which the request was sent.
func (r *reply) lease(sent time.Time) (*types.Lease, error) {
	addr, server := ipv4(r.YourIPAddr), ipv4(r.ServerIdentifier())
	mask := r.SubnetMask()
	if mask == nil {
		mask = r.YourIPAddr.DefaultMask()
	}
	bits, _ := mask.Size() // 0 if the mask is not contiguous
	address := netip.PrefixFrom(addr, bits)
	duration := min(r.IPAddressLeaseTime(0), maxLeaseTime)
	switch {
	case !isRoutable(server) && !server.IsLinkLocalUnicast():
		return nil, fmt.Errorf("%s sent no valid server identifier", r.from)
	case bits < minPrefixLen:
		return nil, fmt.Errorf("server %s sent the subnet mask %s, which is invalid or shorter than /%d",
			server, net.IP(mask), minPrefixLen)
	case !isRoutable(addr) || !ipspec.IsHost(addr, address):
		return nil, fmt.Errorf("server %s offered %s, which is not the address of a host", server, address)
	case duration < minLeaseTime:
		return nil, fmt.Errorf("server %s offered a lease of %s, but the minimum is %s", server, duration, minLeaseTime)
	}
	// The defaults are those of RFC 2131, 4.4.5.
	renew := r.IPAddressRenewalTime(duration / 2)
	rebind := r.IPAddressRebindingTime(duration / 8 * 7)
	if renew < minLeaseTime/2 || rebind < renew || rebind >= duration {
		renew = duration / 2
		rebind = duration / 8 * 7
	}
	return &types.Lease{
		Address: address, Server: server, ServerMAC: r.from.String(), Router: r.router(address, r.routes(address, 0)),
		Renew: sent.Add(renew), Rebind: sent.Add(rebind), Expires: sent.Add(duration), DNSServers: r.dnsServers(),
	}, nil
}

// dnsServers returns as many servers as a pod's dnsConfig takes.
func (r *reply) dnsServers() (servers []netip.Addr) {
	const maxServers = 3
	for _, ip := range r.DNS() {
		if addr := ipv4(ip); isRoutable(addr) && len(servers) < maxServers {
			servers = append(servers, addr)
		}
	}
	return servers
}

func isRoutable(addr netip.Addr) bool { return addr.IsGlobalUnicast() && addr.As4()[0] != 0 }

// ipv4 converts an address of a message. A missing address becomes 0.0.0.0.
func ipv4(ip net.IP) netip.Addr {
	addr, _ := netip.AddrFromSlice(ip.To4())
	return cmp.Or(addr, netip.IPv4Unspecified())
}
