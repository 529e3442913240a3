// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package e2e tests the network driver the way users run it, with a real control plane, operator and agent.
//
// A test that needs a VF, the real kubelet and runtime, or a kind of link that this machine's kernel may lack runs on
// emulated nodes. Such tests share a cluster. Each reserves one node or all nodes, and fails unless it leaves them
// as it found them. Every other test gets a cluster of its own, whose nodes are namespaces; see [startOnNamespaces].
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
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

const (
	// keepEnv keeps the cluster running after the tests, for inspection or for another test run.
	keepEnv = "NETWORKDRIVER_E2E_KEEP"
	// stateEnv names the directory for the cluster's data and logs. The default is _out/e2e in the repository.
	stateEnv = "NETWORKDRIVER_E2E_STATE"
	// nodesEnv sets the number of emulated nodes. The default is two.
	nodesEnv = "NETWORKDRIVER_E2E_NODES"
)

// cluster has the emulated nodes. It is nil if there are none.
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
	if os.Getenv(nodesEnv) == "0" {
		return m.Run()
	}
	ctx := context.Background()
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
	cluster, err = deploy.Connect(l)
	if err != nil {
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

// images is the directory in which "make images" has written the images and the programs for the nodes.
var images = filepath.Join(repository, "_out", "images")

// nodePrograms returns the directory of the binaries that are built for the nodes.
func (e *T) nodePrograms() string { return filepath.Join(images, "linux-"+e.Arch()) }

// stateDir returns the directory for the data and logs of the emulated cluster.
func stateDir() string { return cmp.Or(os.Getenv(stateEnv), filepath.Join(repository, "_out", "e2e")) }

// up starts the cluster, or reuses the cluster that an earlier test run kept.
func up(ctx context.Context) (*lab.Lab, error) {
	nodes, err := strconv.Atoi(cmp.Or(os.Getenv(nodesEnv), "2"))
	if err != nil {
		return nil, fmt.Errorf("$%s: %w", nodesEnv, err)
	}
	return lab.Ensure(ctx, lab.Options{
		BuildOptions: lab.BuildOptions{Progress: os.Stdout},
		Nodes:        nodes,
		State:        stateDir(),
		Detach:       os.Getenv(keepEnv) != "",
	})
}
