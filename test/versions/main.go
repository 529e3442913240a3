// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Command versions runs the end-to-end tests that matter on each Kubernetes and containerd that the lab has, one after the
// other, and prints a table of what works. It is run in the repository's root, with programs and images made.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/test/lab"
)

// area is something that has to work, with the tests that show it.
type area struct {
	name  string
	tests []string
}

var areas = []area{
	{"attach", []string{"TestDummy", "TestSRIOV", "TestHostNetwork", "TestSandboxAgain", "TestAltNames"}},
	{"detach", []string{"TestPodChangesInterface", "TestNamespaceGone", "TestNameTaken"}},
	{"sharing", []string{"TestSharedClaim", "TestForcedDeletion"}},
	{"restarts", []string{"TestAgentRestart", "TestRuntimeRestart"}},
	{"gate", []string{"TestSecondPodWhileAgentIsAway"}},
	{"publication", []string{"TestSlices", "TestPinning"}},
	{"conditions", []string{"TestNodeConfigNotMet"}},
	{"networks", []string{"TestNetworks"}},
	{"userspace", []string{"TestDriverRounds"}},
	{"metadata", []string{"TestMetadata"}},
	{"health", []string{"TestHealth"}},
	{"causes", []string{"TestLongCauses"}},
	{"kinds", []string{"TestWholeNIC", "TestSharedNIC"}},
	{"chart", []string{"TestChart"}},
}

// leftOut are parts of a test that take long and say nothing about versions.
const leftOut = "^TestChart$/^(Map|Pages)$"

// combination is what the tests are run on.
type combination struct {
	Kubernetes, Containerd string
	CDI, Kernel            string // as the lab's options
}

func (c combination) String() string {
	name := "kubernetes-" + c.Kubernetes + "-containerd-" + c.Containerd
	if c.CDI != "" {
		name += "-cdi-" + c.CDI
	}
	if c.Kernel != "" {
		name += "-kernel-" + c.Kernel
	}
	return name
}

// combinations has each Kubernetes with the default containerd, each containerd with the default Kubernetes, and the oldest one,
// which has CDI off unless it is told otherwise, with CDI as well, on the older kernel that its nodes tend to have.
func combinations(kubernetes, containerd []string) []combination {
	var all []combination
	for _, k := range kubernetes {
		all = append(all, combination{Kubernetes: k, Containerd: lab.DefaultContainerd})
	}
	for _, c := range containerd {
		if c != lab.DefaultContainerd {
			all = append(all, combination{Kubernetes: lab.DefaultKubernetes, Containerd: c})
		}
	}
	return append(all, combination{Kubernetes: lab.DefaultKubernetes, Containerd: containerd[0], CDI: "on", Kernel: lab.KernelRelease})
}

// options are the command line's.
type options struct {
	only, areas, dir string
	add              bool
}

func main() {
	var o options
	flag.StringVar(&o.only, "only", "", "run combinations alone whose name contains this, such as containerd-1.7")
	flag.StringVar(&o.areas, "areas", "", "try these alone, such as attach,health")
	flag.StringVar(&o.dir, "dir", filepath.Join("_out", "versions"), "directory of results, logs and the clusters' data")
	flag.BoolVar(&o.add, "add", false, "have the results in the table too that earlier runs have left in the directory")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGINT, unix.SIGTERM)
	defer stop()
	if err := run(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "versions:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	dir, err := filepath.Abs(o.dir)
	if err != nil {
		return err
	}
	kubernetes, containerd, err := lab.Versions()
	if err != nil {
		return err
	}
	all := combinations(kubernetes, containerd)
	if !slices.ContainsFunc(all, o.chosen) {
		return fmt.Errorf("no combination's name contains %q", o.only)
	}
	tests, err := o.tests()
	if err != nil {
		return err
	}
	var results []result
	var broken []error // a combination that cannot be run keeps none of the others back
	for _, c := range all {
		here := filepath.Join(dir, c.String())
		r := result{combination: c}
		switch {
		case o.chosen(c) && ctx.Err() == nil:
			fmt.Fprintln(os.Stderr, c)
			err = c.test(ctx, here, tests, &r)
			err = errors.Join(err, r.save(here))
		case o.add:
			err = r.load(here)
		default:
			continue
		}
		if err != nil {
			broken = append(broken, fmt.Errorf("%s: %w", c, err))
		}
		results = append(results, r)
	}
	writeTable(os.Stdout, areas, results)
	if slices.ContainsFunc(results, result.failed) {
		broken = append(broken, fmt.Errorf("tests failed; their logs are in %s", dir))
	}
	return errors.Join(append(broken, ctx.Err())...)
}

func (o options) chosen(c combination) bool { return strings.Contains(c.String(), o.only) }

// tests returns those of the areas that are chosen.
func (o options) tests() ([]string, error) {
	var tests []string
	for _, a := range areas {
		if o.areas == "" || slices.Contains(strings.Split(o.areas, ","), a.name) {
			tests = append(tests, a.tests...)
		}
	}
	if len(tests) == 0 {
		return nil, fmt.Errorf("%q has no area", o.areas)
	}
	return tests, nil
}

// test builds the versions and runs the tests on them.
func (c combination) test(ctx context.Context, dir string, tests []string, r *result) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if _, err := lab.Build(ctx, lab.BuildOptions{Kubernetes: c.Kubernetes, Containerd: c.Containerd, Kernel: c.Kernel, Progress: os.Stderr}); err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(dir, "test.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, "go", "test", "-vet=off", "-count=1", "-json", "-timeout=60m", "-parallel=2",
		"-run=^("+strings.Join(tests, "|")+")$", "-skip="+leftOut, "./test/e2e")
	// go test does not end what it has started. The cluster ends with the tests' program.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return unix.Kill(-cmd.Process.Pid, unix.SIGKILL) }
	cmd.Env = append(os.Environ(), "NETWORKDRIVER_REQUIRE=lab", "NETWORKDRIVER_E2E_STATE="+filepath.Join(dir, "state"),
		lab.KubernetesEnv+"="+c.Kubernetes, lab.ContainerdEnv+"="+c.Containerd, lab.CDIEnv+"="+c.CDI, lab.KernelEnv+"="+c.Kernel)
	cmd.Stderr = log
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	start := time.Now()
	if err := cmd.Start(); err != nil {
		return err
	}
	r.read(events, io.MultiWriter(log, os.Stderr), tests)
	err = cmd.Wait()
	r.Took = time.Since(start).Round(time.Second)
	if err != nil && !r.failed() {
		return fmt.Errorf("%w; %s", err, log.Name())
	}
	return nil
}
