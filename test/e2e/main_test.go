// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package e2e tests the network driver the way users run it: with real Kubernetes, kubelet, containerd with NRI, and an
// emulated SR-IOV NIC on each of two nodes. Nothing is mocked. All tests share one cluster. Each test reserves one node
// or all nodes, and fails unless it leaves them as it found them.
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

// upTimeout limits how long the cluster may take to start once all its components are built.
const upTimeout = 10 * time.Minute

const (
	// keepEnv keeps the cluster running after the tests, for inspection or for another test run.
	keepEnv = "NETWORKDRIVER_E2E_KEEP"
	// stateEnv names the directory for the cluster's data and logs. The default is _out/e2e in the repository.
	stateEnv = "NETWORKDRIVER_E2E_STATE"
	// nodesEnv sets the number of nodes. The default is two.
	nodesEnv = "NETWORKDRIVER_E2E_NODES"
)

// cluster is shared by all tests. It is nil if the lab is not running.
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
			fmt.Fprintln(os.Stderr, "create the test namespace for a node:", err)
			return 1
		}
		freeNodes <- n
	}
	return m.Run()
}

// repository is the root directory of the repository.
var repository = filepath.FromSlash("../..")

// nodePrograms returns the directory of the binaries that are built for the nodes.
func nodePrograms() string {
	return filepath.Join(repository, "_out", "images", "linux-"+cluster.Arch())
}

// daemonInstallation is the installation that most tests use. The agent runs as a plain process on each node instead of
// a pod, so that a test can stop, kill and start it. The first test that needs the daemons installs them, and each
// chart test removes them.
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

// remove uninstalls the daemons, including any that an earlier test run left in a kept cluster.
func (d *daemonInstallation) remove(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.installed = false
	return cluster.Uninstall(ctx)
}

// up starts the cluster, or reuses the cluster that an earlier test run kept.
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
