// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/Masterminds/semver/v3"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/tools/crdcompat"
)

const repository = "../.."

func read(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(repository, filepath.Join(path...)))
	require.NoError(t, err)
	return string(data)
}

func releases(t *testing.T) []string {
	versions, err := crdcompat.Versions(filepath.Join(repository, "api/released"))
	require.NoError(t, err)
	return versions
}

func TestNames(t *testing.T) {
	t.Parallel()
	fixes := map[string]string{
		"command":      "Keep the command, and add the new name as another command.",
		"flag":         "Keep accepting the flag and listing it in the help, as an alias if it has a new name.",
		"helm-value":   "Keep the value in values.schema.json and in the templates.",
		"metric":       "Keep exporting the metric, because dashboards and alerts query it.",
		"metric-label": "Keep the label, because dashboards and alerts select by it.",
		"reason":       "Keep the string, in a constant with \"reason\" in its name. You can reword the message.",
		"route":        "Keep serving the route, because probes and older clients call it.",
		"table":        "Keep the table's name, because cilium-dbg users query it.",
	}
	names, err := findNames(t.Context(), repository)
	require.NoError(t, err)
	// The operator of 0.10.0 contained the agent's states without reporting them. Only older CRDs caused OutdatedCRD.
	for reason := range strings.FieldsSeq("Attached Failed Moved Prepared Releasing OutdatedCRD") {
		names = append(names, "reason "+reason+" in cilium-operator")
	}
	// The changelog has the upgrade step for this flag, which served only drivers that are too old for the plugin.
	names = append(names, "flag kubectl-ndev convert --driver-version")
	versions := releases(t)
	version := versions[len(versions)-1]
	for name := range strings.SplitSeq(strings.TrimSpace(read(t, "api/released", version, namesFile)), "\n") {
		if !slices.Contains(names, name) {
			kind, rest, _ := strings.Cut(name, " ")
			t.Errorf("The %s %q of %s no longer exists. %s", kind, rest, version, fixes[kind])
		}
	}
}

// A string that the product no longer reports must not count as a reason.
func TestScanFindsOnlyReportedReasons(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, fstest.MapFS{
		"go.mod":                      {Data: []byte("module example.com/m")},
		"pkg/fake/fake.go":            {Data: []byte(`package fake; const reason = "InFixture"`)},
		"cmd/cilium-agent/main.go":    {Data: []byte(`package main; const reasonA = "Kept"; const title = "Heading"`)},
		"cmd/cilium-operator/main.go": {Data: []byte(`package main; var _ = meta.FindStatusCondition(nil, "Read")`)},
	}))
	names, err := scanPrograms(t.Context(), dir)
	require.NoError(t, err)
	require.Equal(t, []string{"reason Kept", "reason Kept in cilium-agent"}, names)
}

// The changelog, api/released and the chart must agree on which versions are released and which one is next.
func TestVersionsAgree(t *testing.T) {
	var chart struct{ Version, AppVersion string }
	require.NoError(t, yaml.Unmarshal([]byte(read(t, chartDir, "Chart.yaml")), &chart))
	require.Equal(t, chart.Version, chart.AppVersion, "Set version and appVersion in Chart.yaml to the same value.")
	next, isDev := strings.CutSuffix(chart.Version, "-dev")
	require.True(t, isDev, "End the version in Chart.yaml with -dev. make release sets the final version.")

	versions := releases(t)
	last := versions[len(versions)-1]
	require.True(t, semver.MustParse(next).GreaterThan(semver.MustParse(last)),
		"%s is released. Raise the version in Chart.yaml, which is %s.", last, chart.Version)

	changelog := read(t, "CHANGELOG.md")
	var want, headings []string
	for _, version := range slices.Backward(versions) {
		want = append(want, strings.TrimPrefix(version, "v"))
		require.Regexp(t, `^[0-9a-f]{40}\n$`, read(t, "api/released", version, commitFile),
			"api/released/%s/commit must hold the full hash of the released commit.", version)
	}
	for _, match := range regexp.MustCompile(`(?m)^## (.*)$`).FindAllStringSubmatch(changelog, -1) {
		if match[1] != "Unreleased" && match[1] != next {
			headings = append(headings, match[1])
		}
	}
	require.Equal(t, want, headings, "Give CHANGELOG.md one section for each release in api/released, newest first.")
}

func TestRecordRefuses(t *testing.T) {
	require.ErrorContains(t, record(t.Context(), repository, "0.2.0"), "the baseline of a release never changes")
	require.ErrorContains(t, record(t.Context(), repository, "9.0.0-rc.1"), "a prerelease has no baseline")
}
