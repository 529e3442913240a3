// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import "path/filepath"

// DHCPServerAddress is the address of the lab's DHCP server, which is also the router that it names.
const DHCPServerAddress = "10.77.9.1"

// StartDHCPServer serves untagged frames on the uplinks' switch with this machine's dnsmasq and two-minute leases. It
// keeps its files in dir. The log has a line for each message.
// The options are added to its command line.
func (l *Lab) StartDHCPServer(dir string, options ...string) (*Server, error) {
	return l.startServer(dir, uplinkBridge, DHCPServerAddress, 24, append([]string{
		"dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--interface=" + uplinkBridge, "--bind-interfaces",
		"--dhcp-range=10.77.9.50,10.77.9.99,2m", "--dhcp-leasefile=" + filepath.Join(dir, "leases"),
	}, options...)...)
}

// LANServerAddress is the name server of [Lab.StartLANServer], which resolves the names in LANDomain.
const LANServerAddress, LANDomain = "10.88.0.2", "lan.test"

// StartLANServer is the router of a small site on the nodes' own network: dnsmasq leases addresses in the nodes' subnet,
// and resolves the host names that its clients send. It keeps its files in dir.
// The options are added to its command line.
func (l *Lab) StartLANServer(dir string, options ...string) (*Server, error) {
	return l.startServer(dir, managementBridge, LANServerAddress, 24, append([]string{
		"dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--interface=" + managementBridge, "--bind-interfaces",
		"--no-resolv", "--no-hosts", "--domain=" + LANDomain, "--local=/" + LANDomain + "/", "--log-queries",
		"--dhcp-range=10.88.0.100,10.88.0.149,10m", "--dhcp-leasefile=" + filepath.Join(dir, "leases"),
	}, options...)...)
}
