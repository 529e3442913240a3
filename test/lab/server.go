// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/test/lab/internal/proc"
)

// Server is a program of this machine that serves the nodes or their pods from a network namespace.
type Server struct {
	process *proc.Process
	// Stop stops the server, and removes the address that the lab has given it.
	Stop func() error
}

// Log returns the end of the server's log.
func (s *Server) Log() string { return s.process.Tail(200) }

// startServer adds an address to one of the lab's bridges, and starts a command that writes its log to dir.
func (l *Lab) startServer(dir, bridgeName, address string, prefixLen int, command ...string) (*Server, error) {
	name := filepath.Base(command[0])
	inside, err := l.network.handle()
	if err != nil {
		return nil, err
	}
	bridge, err := inside.LinkByName(bridgeName)
	if err == nil {
		err = addAddress(inside, bridge, address, prefixLen)
	}
	if err != nil {
		inside.Close()
		return nil, fmt.Errorf("adding the address of %s: %w", name, err)
	}
	removeAddress := func() error {
		defer inside.Close()
		added, _ := netlink.ParseAddr(fmt.Sprintf("%s/%d", address, prefixLen))
		return inside.AddrDel(bridge, added)
	}
	server, err := StartIn(l.network.path(), filepath.Join(dir, name+".log"), command...)
	if err != nil {
		return nil, errors.Join(err, removeAddress())
	}
	stop := server.Stop
	server.Stop = func() error { return errors.Join(stop(), removeAddress()) }
	return server, nil
}

// StartIn starts a command in the network namespace at a path. It exits with this program at the latest.
func StartIn(netns, log string, command ...string) (*Server, error) {
	spawner, err := proc.NewSpawner(netns, false)
	if err != nil {
		return nil, err
	}
	process, err := spawner.Start(proc.Command{Name: filepath.Base(command[0]), Log: log, Args: command})
	if err != nil {
		spawner.Close()
		return nil, err
	}
	return &Server{process: process, Stop: func() error {
		defer spawner.Close()
		return process.Stop(time.Second)
	}}, nil
}
