// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Command demo boots a cluster with emulated SR-IOV NICs, installs the network driver, creates a network, and pings
// between two pods on it. It leaves the cluster up.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

func main() {
	nodes := flag.Int("nodes", 1, "how many nodes")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM)
	defer stop()
	if err := run(ctx, *nodes); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, nodes int) error {
	l, err := lab.Ensure(ctx, lab.Options{
		BuildOptions: lab.BuildOptions{Progress: os.Stderr},
		Nodes:        nodes,
		Detach:       true,
	})
	if err != nil {
		return err
	}
	c, err := deploy.Connect(l)
	if err != nil {
		return err
	}
	if err := c.ImportImages(ctx, filepath.Join("_out", "images")); err != nil {
		return err
	}
	d := &demo{Cluster: c}
	if err := d.setUp(ctx); err != nil {
		return err
	}
	return d.show(ctx)
}

// demo uses the driver as a user would, by helm and kubectl.
type demo struct {
	*deploy.Cluster
}

// setUp follows the quick start: it installs the chart, creates a network, and waits for two pods on it.
func (d *demo) setUp(ctx context.Context) error {
	for _, command := range []string{
		"helm upgrade --install network-driver ./install/helm/cilium-network-driver -n kube-system --set networkDriver.enabled=true",
		"kubectl -n kube-system rollout status daemonset/cilium-network-driver --timeout=5m",
		"kubectl -n kube-system rollout status deployment/cilium-network-driver-operator --timeout=5m",
		"kubectl ndev create storage --sriov " + lab.Uplink + " --vfs 4 --pool sriov-pool --vlan 100 --subnet 10.1.0.0/24",
		"kubectl apply -f examples/pods-storage.yaml",
		"kubectl wait --for=condition=Ready --timeout=5m pod/server pod/client",
	} {
		if err := d.shell(ctx, command); err != nil {
			return err
		}
	}
	return nil
}

// show runs the commands that show the result.
func (d *demo) show(ctx context.Context) error {
	for _, s := range []struct{ title, command string }{
		{"The devices of all nodes", "kubectl ndev"},
		{"The network and its addresses", "kubectl get ndnet; kubectl get ndaddr"},
		{"A VF in a pod", "kubectl exec client -- ip address show storage"},
	} {
		fmt.Printf("\n### %s\n", s.title)
		if err := d.shell(ctx, s.command); err != nil {
			return err
		}
	}
	fmt.Print(`
### The cluster stays up
Use it:                      eval $(bin/lab env); PATH=$PWD/bin:$PATH
                             kubectl ndev pod client
A shell command on a node:   bin/lab exec node1 -- 'ip link'
An agent's state:            kubectl -n kube-system exec ds/cilium-network-driver -c cilium-agent -- cilium-dbg networkdriver
Logs:                        bin/lab logs; bin/lab logs node1/kubelet
Stop it:                     make demo-down

### The pod client reaches the pod server through their VFs
`)
	server, err := d.Shell(ctx, ".",
		`kubectl get ndaddr -o jsonpath='{.items[?(@.spec.pod.name=="server")].spec.address}'`, nil)
	if err != nil {
		return fmt.Errorf("read the server's address: %w: %s", err, server)
	}
	return d.shell(ctx, "kubectl exec client -- ping -c 3 "+server)
}

// shell runs a command with kubectl set up, and shows both the command and what it prints.
func (d *demo) shell(ctx context.Context, command string) error {
	fmt.Println("$", command)
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	if _, err := d.Shell(ctx, ".", command, os.Stdout); err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	return nil
}
