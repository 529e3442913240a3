// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package guest defines the interface between the lab and a node: the node's configuration, which the lab
// passes in a shared directory, and the HTTP API through which the lab controls the node.
package guest

import (
	"encoding/json"
	"os"
)

const (
	// ConfigTag is the 9p mount tag of the node's own directory, which holds its configuration and its logs.
	ConfigTag = "lab"
	// ConfigDir is where the node mounts it.
	ConfigDir = "/lab"
	// ShareTag is the 9p mount tag of the lab's directory of files for all nodes.
	ShareTag = "share"
	// ShareDir is where a node mounts it, read-only.
	ShareDir = "/share"
	// ImageDir holds the container images that a node imports on its first boot.
	ImageDir = "/usr/share/lab/images"
	// ModulesFile lists the kernel modules that a node loads.
	ModulesFile = "/etc/lab/modules"
	// ManagementNIC is the name of the NIC that has the node's address.
	ManagementNIC = "mgmt0"
	// NamespacesArg as the first argument makes lab-node boot a namespace node.
	NamespacesArg = "namespaces"
	// Unit is the systemd unit that a server boots into.
	Unit = "lab.service"
	// Port is where the node's agent serves, on the management address.
	Port = 7000
	// ProbeArg on the kernel command line makes the node print ProbeAnswer on its console and power off. The lab uses
	// it to test whether guests can boot.
	ProbeArg    = "lab.probe"
	ProbeAnswer = "lab: guest boots"
)

// Config is a node's configuration.
type Config struct {
	Name string
	// Namespaces is true for a node that shares the kernel of the lab's machine.
	Namespaces bool
	// Systemd is true for a server, whose process 1 is systemd. udev and a network manager set up its NICs.
	Systemd bool
	// The NICs are known by MAC address, since their order is not stable.
	ManagementMAC string
	Address       string // of the management NIC, with prefix length
	Gateway       string
	Uplinks       map[string]string // the SR-IOV PFs' names by MAC address

	// Files maps files in the node's directory to paths on the node. Each boot copies the files that are missing.
	Files map[string]string
	// Script is a shell script that each boot runs before it starts the daemons.
	Script string
	// Daemons are started in this order at each boot.
	Daemons []Daemon
}

// Daemon is a background process of a node.
type Daemon struct {
	Name string
	Args []string
	Env  []string
	// Socket is a Unix socket. The daemon counts as started once it listens there, or immediately if Socket is empty.
	Socket string
}

// Process is the state of a daemon.
type Process struct {
	PID     int
	Running bool
	// Exit is the exit status of a daemon that has exited, or 128 + N if signal N killed it.
	Exit int
}

// ExecRequest is the body of POST /exec: run a shell script.
type ExecRequest struct {
	Script string
	Stdin  []byte
	Env    []string
}

// Frame is one line of the response to /exec. Frames carry output as it is produced, and the last one carries the exit
// status.
type Frame struct {
	Stdout []byte `json:",omitempty"`
	Stderr []byte `json:",omitempty"`
	Exit   *int   `json:",omitempty"`
	Error  string `json:",omitempty"`
}

// Health is the response to GET /health.
type Health struct {
	BootID string
	Booted bool   // all daemons of the configuration are started
	Error  string // why booting failed, if it did
}

// ReadConfig reads a configuration file.
func ReadConfig(path string) (*Config, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var c Config
	return &c, json.Unmarshal(data, &c)
}
