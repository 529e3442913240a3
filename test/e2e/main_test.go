// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package e2e tests the network driver as users have it: real Kubernetes, kubelet, containerd with NRI, and an
// emulated SR-IOV NIC on each of two nodes. Nothing is mocked. All tests share one cluster; each has a node for itself, or
// all of them, and leaves it as it found it, which is checked.
//
// test/suite assigns each test to an area, which "make test-e2e AREA=name" runs.
package e2e

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// upTimeout bounds the start of the cluster when everything is built.
const upTimeout = 10 * time.Minute

const (
	// keepEnv leaves the cluster up after the tests, to look at it or to run tests in it again.
	keepEnv = "NETWORKDRIVER_E2E_KEEP"
	// stateEnv names the directory of the cluster's data and logs, if it is not _out/e2e in the repository.
	stateEnv = "NETWORKDRIVER_E2E_STATE"
	// nodesEnv is the number of nodes, if it is not two.
	nodesEnv = "NETWORKDRIVER_E2E_NODES"
)

// cluster is the one cluster of all tests; nil where there is no lab.
var cluster *deploy.Cluster

// freeNodes are the nodes that no test uses.
var freeNodes chan *lab.Node

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	if node := os.Getenv(gpuDriverEnv); node != "" {
		fmt.Fprintln(os.Stderr, gpuDriver().Run(context.Background(), node))
		return 1
	}
	if !strings.Contains(os.Getenv("NETWORKDRIVER_REQUIRE"), "lab") {
		fmt.Println("end-to-end tests are skipped: they boot virtual machines; NETWORKDRIVER_REQUIRE=lab runs them (make test-e2e)")
		return 0
	}
	ctx, cancel := context.WithTimeout(context.Background(), upTimeout)
	defer cancel()
	l, err := up(ctx)
	if err != nil {
		fmt.Fprintln(os.Stderr, "start the lab:", err)
		return 1
	}
	if os.Getenv(keepEnv) == "" {
		defer func() {
			if err := l.Down(); err != nil {
				fmt.Fprintln(os.Stderr, "stop the lab:", err)
			}
		}()
	}
	if cluster, err = deploy.Connect(l); err != nil {
		fmt.Fprintln(os.Stderr, "connect to the cluster:", err)
		return 1
	}
	freeNodes = make(chan *lab.Node, len(l.Nodes()))
	for _, n := range l.Nodes() {
		namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespaceOf(n)}}
		if _, err := cluster.Client.CoreV1().Namespaces().Create(ctx, namespace, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
			fmt.Fprintln(os.Stderr, "make the namespace of a node's tests:", err)
			return 1
		}
		freeNodes <- n
	}
	return m.Run()
}

// repository is the repository's directory.
var repository = filepath.FromSlash("../..")

// nodePrograms is the directory of the programs that are built for the nodes.
func nodePrograms() string {
	return filepath.Join(repository, "_out", "images", "linux-"+cluster.Arch())
}

// daemonInstallation is the driver as most tests use it: the agent is a process on each node and not a pod, so that a test
// can stop, kill and start it. The first test that needs the daemons installs them, and a test of the chart removes them.
type daemonInstallation struct {
	mu        sync.Mutex
	installed bool
}

var daemons daemonInstallation

func (d *daemonInstallation) install(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.installed {
		return nil
	}
	if err := cluster.Install(ctx, nodePrograms()); err != nil {
		return fmt.Errorf("install the driver: %w", err)
	}
	for _, n := range cluster.Nodes() {
		if err := cluster.RestartAgent(ctx, n); err != nil {
			return fmt.Errorf("start the agent: %w", err)
		}
	}
	d.installed = true
	return nil
}

// remove also removes the daemons that an earlier run left in a kept cluster.
func (d *daemonInstallation) remove(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.installed = false
	return cluster.Uninstall(ctx)
}

// up starts the cluster, or takes the one that an earlier run kept.
func up(ctx context.Context) (*lab.Lab, error) {
	state := os.Getenv(stateEnv)
	if state == "" {
		state = filepath.FromSlash("../../_out/e2e")
	}
	nodes, err := strconv.Atoi(cmp.Or(os.Getenv(nodesEnv), "2"))
	if err != nil {
		return nil, fmt.Errorf("$%s: %w", nodesEnv, err)
	}
	return lab.Ensure(ctx, lab.Options{
		BuildOptions: lab.BuildOptions{Progress: os.Stdout},
		Nodes:        nodes,
		State:        state,
		Detach:       os.Getenv(keepEnv) != "",
	})
}
