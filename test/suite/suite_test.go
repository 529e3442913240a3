// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"bufio"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

func TestEachTestIsInOneArea(t *testing.T) {
	files, err := filepath.Glob(filepath.Join("../..", e2eDir, "*_test.go"))
	require.NoError(t, err)
	var defined, assigned []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, m := range regexp.MustCompile(`(?m)^func (Test\w+)\(t `).FindAllSubmatch(source, -1) {
			defined = append(defined, string(m[1]))
		}
	}
	for _, c := range clusters() {
		assigned = append(assigned, slices.Concat(c.batches([]string{c.name})...)...)
	}
	require.ElementsMatch(t, defined, assigned, "list A has the tests in test/e2e, list B those in areas.go")
}

func TestMakeRunsEachClusterAndVersion(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	require.NoError(t, err)
	for _, c := range clusters() {
		require.Regexp(t, `test-e2e AREA=`+c.name+`\b`, string(makefile))
	}
	kubernetes, containerd, err := lab.Versions()
	require.NoError(t, err)
	for _, version := range slices.Concat(kubernetes, containerd) {
		if version != lab.DefaultKubernetes && version != lab.DefaultContainerd {
			require.Regexp(t, `\nROW_.*=`+version+`\b`, string(makefile))
		}
	}
	for _, test := range regexp.MustCompile(`[ ,]Test\w+\b`).FindAllString(regexp.MustCompile(`(?s)\nATTACH.*test-row-%:`).FindString(string(makefile)), -1) {
		_, err := parseNames(test[1:])
		require.NoError(t, err)
	}
}

func TestDaemonsComeBeforeTheChart(t *testing.T) {
	names, err := parseNames("TestChartKinds, upgrade,TestDummy,TestKeptLink")
	require.NoError(t, err)
	var batches [][]string
	for _, c := range clusters() {
		batches = append(batches, c.batches(names)...)
	}
	require.Equal(t, [][]string{{"TestDummy", "TestKeptLink"}, {"TestUpgrade"}, {"TestChartKinds"}}, batches)

	_, err = parseNames("gates")
	require.ErrorContains(t, err, `there is no cluster, area or test "gates"`)
}

func TestResults(t *testing.T) {
	const output = "--- PASS: TestA (2.40s)\n--- FAIL: TestB (61.00s)\n    --- FAIL: TestB/Part (60.00s)\n" +
		"    --- SKIP: TestB/Other (1.00s)\npanic: timeout"
	var all results
	var printed strings.Builder
	require.NoError(t, all.read(bufio.NewReader(strings.NewReader(output)), &printed))
	all.addUnfinished([]string{"TestA", "TestB", "TestC"})
	all.write(&printed)
	require.Equal(t, output+`
min:s   result test
  1:01  FAIL   TestB
  0:02  PASS   TestA
  0:01  SKIP   TestB/Other
  0:00  NONE   TestC
`, printed.String())
}
