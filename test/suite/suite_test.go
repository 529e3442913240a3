// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const repository = "../.."

func TestEachTestIsInOneArea(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(repository, e2eDir, "*_test.go"))
	require.NoError(t, err)
	var defined, assigned []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		defined = append(defined, testsIn(string(source))...)
	}
	for _, a := range areas {
		assigned = append(assigned, a.tests...)
	}
	require.ElementsMatch(t, defined, assigned, "list A has the tests in test/e2e, list B those in areas.go")
}

// A path that was renamed would no longer select its area.
func TestPathsExist(t *testing.T) {
	for _, a := range areas {
		for _, pattern := range a.paths {
			found, err := filepath.Glob(filepath.Join(repository, pattern))
			require.NoError(t, err)
			require.NotEmpty(t, found, "path %s of area %s", pattern, a.name)
		}
	}
}

func TestShardsCoverEverythingOnce(t *testing.T) {
	all, err := shardSteps("1/1")
	require.NoError(t, err)
	require.Subset(t, all, []string{"test", "test-upgrade", "test-faults-short", "test-e2e AREA=gate", "test-e2e AREA=long-kinds"})
	makefile, err := os.ReadFile(filepath.Join(repository, "Makefile"))
	require.NoError(t, err)
	for _, step := range all {
		require.Contains(t, string(makefile), "\n"+strings.Fields(step)[0]+":")
	}
	for _, count := range []int{2, 7, 100} {
		var steps []string
		for i := range count {
			shard, err := shardSteps(fmt.Sprintf("%d/%d", i+1, count))
			require.NoError(t, err)
			steps = append(steps, shard...)
		}
		require.ElementsMatch(t, all, steps)
	}
	for _, bad := range []string{"", "1", "0/2", "3/2", "1/0", "a/b", "1/2/3"} {
		_, err := shardSteps(bad)
		require.ErrorContains(t, err, "use i/n", bad)
	}
}

func TestRotationReachesEachRegularArea(t *testing.T) {
	var chosen []string
	for i := range ofTiers(regular) {
		a, err := rotation(strconv.Itoa(700 + i))
		require.NoError(t, err)
		chosen = append(chosen, a.name)
	}
	require.ElementsMatch(t, namesOf(ofTiers(regular)), chosen)
	_, err := rotation("")
	require.ErrorContains(t, err, "git checkout")
}

func TestChangedSteps(t *testing.T) {
	for file, want := range map[string][]string{
		"LICENSE":                   nil,
		"pkg/removed/file.go":       nil,
		"tools/lint/main.go":        nil,
		"Documentation/use.md":      {"test-e2e AREA=pages"},
		"pkg/policyroute/any.go":    {"test-race PACKAGES=./pkg/policyroute", "test-e2e AREA=cni"},
		"test/e2e/rdma_test.go":     {"test-e2e AREA=userspace"},
		"test/e2e/upgrade_test.go":  {"test-upgrade"},
		"test/e2e/harness_test.go":  {"test-e2e AREA=attach"},
		"internal/agent/ipam/a.txt": {"test-e2e AREA=ipam"},
	} {
		require.Equal(t, want, changedSteps(repository, []string{file}), file)
	}
}

func TestFindAreas(t *testing.T) {
	found, err := findAreas("gate, cni")
	require.NoError(t, err)
	require.Equal(t, []string{"gate", "cni"}, namesOf(found))
	_, err = findAreas("gates")
	require.ErrorContains(t, err, `there is no area "gates"; use one of main, attach`)
}
