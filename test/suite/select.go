// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// e2eDir is the directory of the end-to-end tests.
const e2eDir = "test/e2e"

// stepsOutsideAreas are the steps of "make test-all" that are not an end-to-end area. "test" includes the main job.
var stepsOutsideAreas = []string{
	"test", "test-race", "test-simulation", "test-fuzz FUZZTIME=20s", "test-crash", "test-faults-short", "test-churn",
	"test-matrix-turn", "test-lab", "test-cilium", "test-paths", "test-diagnosis",
}

// shardSteps returns the steps of one share of all tests. The shard has the form "i/n".
func shardSteps(shard string) ([]string, error) {
	first, second, _ := strings.Cut(shard, "/")
	index, errIndex := strconv.Atoi(first)
	count, errCount := strconv.Atoi(second)
	if errIndex != nil || errCount != nil || index < 1 || index > count {
		return nil, fmt.Errorf("SHARD is %q; use i/n with i between 1 and n, such as 2/4", shard)
	}
	all := slices.Clone(stepsOutsideAreas)
	for _, a := range ofTiers(regular, long, upgrade) {
		all = append(all, a.step())
	}
	var steps []string
	for i := index - 1; i < len(all); i += count {
		steps = append(steps, all[i])
	}
	return steps, nil
}

// rotation returns the regular area for a number of commits. Amending a commit does not change that number.
func rotation(commits string) (area, error) {
	count, err := strconv.ParseUint(commits, 10, 32)
	if err != nil {
		return area{}, fmt.Errorf("the number of commits is %q; run this in a git checkout", commits)
	}
	candidates := ofTiers(regular)
	return candidates[int(count)%len(candidates)], nil
}

// changedSteps returns the steps that test changes of these files, which are relative to the repository in root.
func changedSteps(root string, files []string) []string {
	var steps []string
	if packages := changedPackages(root, files); len(packages) > 0 {
		steps = append(steps, "test-race PACKAGES="+strings.Join(packages, ","))
	}
	for _, a := range areas {
		if slices.ContainsFunc(files, func(file string) bool { return a.touchedBy(root, file) }) {
			steps = append(steps, a.step())
		}
	}
	return steps
}

// changedPackages returns the packages of the main module that have a changed Go file and still exist.
func changedPackages(root string, files []string) []string {
	var packages []string
	for _, file := range files {
		dir := path.Dir(file)
		// The simulation and the end-to-end tests do not run with the race detector.
		excluded := dir == e2eDir || dir == "test/simulation" || strings.Contains(file, "testdata/") ||
			strings.HasPrefix(file, "tools/") || strings.HasPrefix(file, "test/lab/components/") ||
			strings.HasPrefix(file, "integration/")
		if path.Ext(file) != ".go" || excluded {
			continue
		}
		if left, _ := filepath.Glob(filepath.Join(root, dir, "*.go")); len(left) > 0 {
			packages = append(packages, "./"+dir)
		}
	}
	slices.Sort(packages)
	return slices.Compact(packages)
}

// touchedBy reports whether the file is below one of the area's paths, or defines one of the area's tests.
func (a area) touchedBy(root, file string) bool {
	if path.Dir(file) != e2eDir {
		return slices.ContainsFunc(a.paths, func(pattern string) bool {
			matches, _ := path.Match(pattern, file)
			return matches || strings.HasPrefix(file, pattern)
		})
	}
	source, err := os.ReadFile(filepath.Join(root, file))
	if err != nil {
		return false // The file was deleted.
	}
	tests := testsIn(string(source))
	if len(tests) == 0 {
		// The file has only helpers. The first regular area uses most of them.
		return a.name == ofTiers(regular)[0].name
	}
	return slices.ContainsFunc(tests, func(test string) bool { return slices.Contains(a.tests, test) })
}

// testsIn returns the names of the test functions in Go source code.
func testsIn(source string) []string {
	var tests []string
	for line := range strings.Lines(source) {
		if name, _, ok := strings.Cut(line, "(t *testing.T)"); ok && strings.HasPrefix(name, "func Test") {
			tests = append(tests, strings.TrimPrefix(name, "func "))
		}
	}
	return tests
}
