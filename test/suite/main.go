// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Command suite groups the end-to-end tests into areas, runs them, and selects the steps of "make test-changed" and
// "make test-all". The Makefile runs it in the repository's root.
package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"text/tabwriter"
)

const usage = `usage:
  suite list                    list the areas and their tests
  suite long                    print the names of the long areas
  suite rotation COMMITS        print the area for a number of commits
  suite changed BASE            print the make steps that test the changes since BASE
  suite shard I/N               print the make steps of one share of all tests
  suite run AREAS [FLAG...]     run comma-separated areas; the flags go to go test`

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	switch {
	case slices.Equal(args, []string{"list"}):
		return list()
	case slices.Equal(args, []string{"long"}):
		fmt.Println(strings.Join(namesOf(ofTiers(long)), ","))
		return nil
	case len(args) == 2 && args[0] == "rotation":
		a, err := rotation(args[1])
		fmt.Println(a.name)
		return err
	case len(args) == 2 && args[0] == "changed":
		files, err := changedFiles(args[1])
		if err != nil {
			return err
		}
		printSteps(changedSteps(".", files))
		return nil
	case len(args) == 2 && args[0] == "shard":
		steps, err := shardSteps(args[1])
		if err != nil {
			return err
		}
		printSteps(steps)
		return nil
	case len(args) >= 2 && args[0] == "run":
		return runAreas(args[1], args[2:])
	}
	return errors.New(usage)
}

func list() error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "AREA\tTIER\tTESTS")
	for _, a := range areas {
		fmt.Fprintf(w, "%s\t%s\t%s\n", a.name, a.tier, strings.Join(a.tests, " "))
	}
	return w.Flush()
}

// printSteps prints one step a line. Without steps it prints a note on standard error.
func printSteps(steps []string) {
	if len(steps) == 0 {
		fmt.Fprintln(os.Stderr, "There are no tests to run.")
	}
	for _, step := range steps {
		fmt.Println(step)
	}
}

// changedFiles returns the files of the working tree that differ from the commit at which it branched off base.
func changedFiles(base string) ([]string, error) {
	var files []string
	for _, args := range [][]string{
		{"diff", "-z", "--name-only", "--no-renames", "--merge-base", base, "--"},
		{"ls-files", "-z", "--others", "--exclude-standard"},
	} {
		cmd := exec.Command("git", args...)
		cmd.Stderr = os.Stderr
		out, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("list the changes since %q: %w; set BASE to a commit of this repository", base, err)
		}
		files = append(files, strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 })...)
	}
	return files, nil
}

// runAreas runs the areas of each tier in one cluster, and stops at the first tier that fails.
func runAreas(names string, flags []string) error {
	chosen, err := findAreas(names)
	if err != nil {
		return err
	}
	byCluster := map[tier][]string{}
	for _, a := range chosen {
		byCluster[a.cluster()] = append(byCluster[a.cluster()], a.tests...)
	}
	for _, t := range slices.Sorted(maps.Keys(byCluster)) {
		tests := byCluster[t]
		cmd := exec.Command("go", slices.Concat([]string{
			"test", "-vet=off", "-count=1", "-v", "-timeout=90m", "-parallel=2", "-run=^(" + strings.Join(tests, "|") + ")$",
		}, flags, []string{"./" + e2eDir})...)
		cmd.Env = slices.Concat(os.Environ(), t.env(), []string{"NETWORKDRIVER_REQUIRE=lab"})
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("end-to-end tests failed: %w; the cluster's logs are in _out/e2e", err)
		}
	}
	return nil
}
