// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package lab

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/test/lab/internal/proc"
)

// DHCPServerAddress is the address of a [DHCPServer], which is also the router that it names.
const DHCPServerAddress = "10.77.9.1"

// DHCPServer is this machine's dnsmasq on the uplinks' switch.
type DHCPServer struct {
	process *proc.Process
	// Stop stops the server.
	Stop func() error
}

// StartDHCPServer serves untagged frames on the uplinks' switch with two-minute leases. It keeps its files in dir.
func (l *Lab) StartDHCPServer(dir string) (_ *DHCPServer, err error) {
	inside, err := l.network.handle()
	if err != nil {
		return nil, err
	}
	bridge, err := inside.LinkByName(uplinkBridge)
	if err == nil {
		err = addAddress(inside, bridge, DHCPServerAddress, 24)
	}
	if err != nil {
		inside.Close()
		return nil, fmt.Errorf("adding the DHCP server's address: %w", err)
	}
	removeAddress := func() error {
		defer inside.Close()
		address, _ := netlink.ParseAddr(DHCPServerAddress + "/24")
		return inside.AddrDel(bridge, address)
	}
	spawner, err := proc.NewSpawner(l.network.path(), false)
	if err != nil {
		return nil, errors.Join(err, removeAddress())
	}
	process, err := spawner.Start(proc.Command{Name: "dnsmasq", Log: filepath.Join(dir, "dnsmasq.log"), Args: []string{
		"dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--interface=" + uplinkBridge,
		"--dhcp-range=10.77.9.50,10.77.9.99,2m", "--dhcp-leasefile=" + filepath.Join(dir, "leases"),
	}})
	if err != nil {
		spawner.Close()
		return nil, errors.Join(err, removeAddress())
	}
	return &DHCPServer{process: process, Stop: func() error {
		defer spawner.Close()
		return errors.Join(process.Stop(time.Second), removeAddress())
	}}, nil
}

// Log returns the end of the server's log, which has a line for each message.
func (s *DHCPServer) Log() string { return s.process.Tail(200) }
