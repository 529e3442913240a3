// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

const ciliumHints = `
The driver runs inside Cilium's agent and operator, and the cluster stays up.
Use it:                      eval $(bin/lab env)
The driver's state:          kubectl -n kube-system exec ds/cilium -c cilium-agent -- networkdriver-dbg networkdriver
A shell command on a node:   bin/lab exec node1 -- 'ip link'
Stop it:                     make demo-down
`

// toolsScript runs what needs the real kubelet's exec, which the tests on namespace nodes lack.
const toolsScript = `kubectl delete pod app --grace-period=1
kubectl delete ndnc node1
kubectl ndev create lan --macvlan mgmt0 --subnet 10.88.0.0/24 --range 10.88.0.200-10.88.0.209 --gateway 10.88.0.1
kubectl ndev connectivity lan --timeout 5m`

// runInsideCilium runs the driver inside Cilium, on a node whose CNI is Cilium. As a test, it has a cluster of its own,
// and stops it.
func runInsideCilium(ctx context.Context, isTest bool) (err error) {
	options := lab.Options{
		BuildOptions: lab.BuildOptions{Progress: os.Stderr, EmulatedOnly: true},
		NodeOptions:  lab.NodeOptions{PrimaryNetwork: lab.Cilium},
		Detach:       !isTest,
	}
	if isTest {
		options.State = filepath.Join("_out", "demo-cilium")
	}
	l, err := lab.Ensure(ctx, options)
	if err != nil {
		return err
	}
	if isTest {
		defer func() { err = errors.Join(err, l.Down()) }()
	}
	c, err := deploy.Connect(l)
	if err != nil {
		return err
	}
	if _, err := c.Shell(ctx, ".", "test/demo/cilium.sh '"+l.Cilium().Command+"'", os.Stdout); err != nil {
		return fmt.Errorf("the last command failed: %w; the logs are in %s", err, l.StateDir())
	}
	vf, err := l.Nodes()[0].Run(ctx, "ip link show "+lab.Uplink+" | grep 'vlan 1001'")
	if err != nil {
		return fmt.Errorf("the PF has no VF in VLAN 1001: %w", err)
	}
	fmt.Printf("\nThe node's PF has:\n%s\n", vf)
	if isTest {
		_, err = c.Shell(ctx, ".", toolsScript, os.Stdout)
		return err
	}
	fmt.Print(ciliumHints)
	return nil
}
