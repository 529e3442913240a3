// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command compat records the baseline of a release in api/released/vVERSION. Its tests compare the working tree with
// the baselines, so that a script, manifest or dashboard written for a release keeps working.
//
// Run it in the tools directory, with the released commit checked out:
//
//	go run ./compat 1.2.3
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/Masterminds/semver/v3"

	"github.com/cilium/networkdriver/tools/crdcompat"
)

// The contents of a baseline, besides the CRDs.
const (
	commitFile    = "commit"
	namesFile     = "names.txt"
	manifestsFile = "manifests.jsonl"
	storedDir     = "stored"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: go run ./compat VERSION")
		os.Exit(2)
	}
	if err := record(context.Background(), "..", os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "compat:", err)
		os.Exit(1)
	}
}

// record writes the baseline of the checked-out commit. It never replaces a baseline.
func record(ctx context.Context, repository, version string) error {
	if v, err := semver.StrictNewVersion(version); err != nil || v.Prerelease() != "" || v.Metadata() != "" {
		return fmt.Errorf("%q is not a version such as 1.2.3; a prerelease has no baseline", version)
	}
	released, err := filepath.Abs(filepath.Join(repository, "api", "released"))
	if err != nil {
		return err
	}
	dir := filepath.Join(released, "v"+version)
	if _, err := os.Stat(dir); err == nil {
		return fmt.Errorf("%s exists, and the baseline of a release never changes", dir)
	}
	if _, err := output(ctx, repository, "git", "diff", "--quiet", "HEAD"); err != nil {
		return fmt.Errorf("a baseline describes a commit, so commit or stash your changes first: %w", err)
	}
	versions, err := crdcompat.Versions(released)
	if err != nil {
		return err
	}
	previous := filepath.Join(released, versions[len(versions)-1])
	if err := writeBaseline(ctx, repository, dir, previous); err != nil {
		return errors.Join(err, os.RemoveAll(dir))
	}
	// The new list has passed the check against the previous one, so it has all names that still count.
	return os.Remove(filepath.Join(previous, namesFile))
}

func writeBaseline(ctx context.Context, repository, dir, previous string) error {
	commit, err := output(ctx, repository, "git", "rev-parse", "HEAD")
	if err != nil {
		return err
	}
	names, err := findNames(ctx, repository)
	if err != nil {
		return err
	}
	manifests, err := findManifests(repository)
	if err != nil {
		return err
	}
	files := map[string]string{
		commitFile: commit, namesFile: strings.Join(names, "\n") + "\n",
		manifestsFile: manifests,
	}
	crds, err := filepath.Glob(filepath.Join(repository, "api", "crds", "*.yaml"))
	if err != nil {
		return err
	}
	for _, crd := range crds {
		data, err := os.ReadFile(crd)
		if err != nil {
			return err
		}
		files[filepath.Base(crd)] = string(data)
	}
	// The released code reads the samples of the previous release and writes them again.
	stored := filepath.Join(dir, storedDir)
	if err := os.CopyFS(stored, os.DirFS(filepath.Join(previous, storedDir))); err != nil {
		return fmt.Errorf("copy the samples of stored data: %w", err)
	}
	if _, err := output(ctx, repository, "go", "test", "-vet=off", "./test/compat", "-record", stored); err != nil {
		return err
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// output runs a program in dir and returns its standard output.
func output(ctx context.Context, dir, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return string(out), nil
}
