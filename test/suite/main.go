// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command suite runs the end-to-end tests, and boots once for all tests that one cluster can serve. The Makefile runs it
// in the repository's root.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/test/lab"
)

const usage = `usage:
  suite list                  list the clusters, their areas and their tests
  suite run NAMES [FLAG...]   run comma-separated clusters, areas or tests; the flags go to the test program`

const (
	e2eDir = "test/e2e"
	// program is the compiled test package, and stateDir has the clusters' data and logs.
	program, stateDir = "_out/e2e.test", "_out/e2e"
	// keepEnv keeps the emulated cluster up when the test program exits.
	keepEnv = "NETWORKDRIVER_E2E_KEEP"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM)
	defer stop()
	err := errors.New(usage)
	switch args := os.Args[1:]; {
	case slices.Equal(args, []string{"list"}):
		err = list()
	case len(args) >= 2 && args[0] == "run":
		err = run(ctx, args[1], args[2:])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

func list() error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "CLUSTER\tAREA\tTESTS")
	for _, c := range clusters() {
		for _, a := range c.areas {
			fmt.Fprintf(w, "%s\t%s\t%s\n", c.name, a.name, strings.Join(slices.Concat(a.tests, a.inChart), " "))
		}
	}
	return w.Flush()
}

// run goes on after a failure, and ends with each test's result and time.
func run(ctx context.Context, list string, flags []string) error {
	names, err := parseNames(list)
	if err != nil {
		return err
	}
	if out, err := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-o", program, "./"+e2eDir).CombinedOutput(); err != nil {
		return fmt.Errorf("compile the end-to-end tests: %w\n%s", err, out)
	}
	var all results
	var errs []error
	for _, c := range clusters() {
		if batches := c.batches(names); batches != nil {
			errs = append(errs, c.run(ctx, batches, flags, &all))
		}
	}
	all.write(os.Stdout)
	return errors.Join(errs...)
}

// stateDir includes the name of an area, because the soak has several clusters.
func (c cluster) stateDir() string { return filepath.Join(stateDir, c.name+"-"+c.areas[0].name) }

func (c cluster) run(ctx context.Context, batches [][]string, flags []string, all *results) error {
	errs := []error{c.down()} // A runner that was killed has left its cluster.
	for _, tests := range batches {
		before := len(*all)
		err := c.runTests(ctx, tests, flags, all)
		errs = append(errs, err)
		if err != nil && len(*all) == before {
			break // The cluster does not boot.
		}
	}
	if errors.Join(errs...) != nil {
		all.addUnfinished(slices.Concat(batches...))
	}
	return errors.Join(append(errs, c.down())...)
}

// runTests runs the test program once. The first run boots the cluster, and the later ones find it.
func (c cluster) runTests(ctx context.Context, tests, flags []string, all *results) error {
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(root, program), append([]string{
		"-test.v", "-test.timeout=90m", fmt.Sprint("-test.parallel=", c.parallel), "-test.run=^(" + strings.Join(tests, "|") + ")$",
	}, flags...)...)
	cmd.Dir = e2eDir
	cmd.Stderr = os.Stderr
	cmd.Env = slices.Concat(os.Environ(), c.env, []string{
		"NETWORKDRIVER_REQUIRE=lab", keepEnv + "=1", "NETWORKDRIVER_E2E_STATE=" + filepath.Join(root, c.stateDir()),
	})
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err = cmd.Start(); err == nil {
		err = errors.Join(all.read(bufio.NewReader(output), os.Stdout), cmd.Wait())
	}
	if err != nil {
		return fmt.Errorf("tests on the cluster %s have failed: %w; its logs are in %s", c.name, err, c.stateDir())
	}
	return nil
}

// down also stops the clusters of single tests, which a crash of the test program leaves behind.
func (c cluster) down() (err error) {
	if os.Getenv(keepEnv) != "" {
		return nil
	}
	ofTests, _ := filepath.Glob(filepath.Join(c.stateDir(), "Test*")) // The pattern is valid.
	for _, state := range append(ofTests, c.stateDir()) {
		err = errors.Join(err, lab.Down(lab.Options{State: state}))
	}
	return err
}
