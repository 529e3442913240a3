// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// TestAnotherApplication compiles a Hive application in a separate module that imports the driver, and checks that its
// cells resolve. The module must need none of the dependencies of this project's tools.
func TestAnotherApplication(t *testing.T) {
	testenv.FromMake(t)
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "tap"), 0o700))
	const example, ownPath = "testdata/application/", "application.example/"
	for name, from := range map[string]string{"main.go": example, "tap/tap.go": example, "go.sum": root} {
		data, err := os.ReadFile(filepath.Join(from, name))
		require.NoError(t, err)
		text := strings.ReplaceAll(string(data), "github.com/cilium/networkdriver/pkg/networkdriver/"+example, ownPath)
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte(`module application.example

go 1.26.0

require github.com/cilium/networkdriver v0.0.0

replace github.com/cilium/networkdriver => `+root+`
`), 0o600))
	run := func(name string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = dir
		// Let go add the missing requirements to go.mod, as go get does.
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off", "GOFLAGS="+os.Getenv("GOFLAGS")+" -mod=mod")
		var stderr strings.Builder
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		require.NoError(t, err, "%s %v: %s", name, args, &stderr)
		return string(out)
	}
	run("go", "build", "-buildvcs=false", "-o", "application", ".")
	run(filepath.Join(dir, "application"))

	tools := []string{
		"helm.sh/helm/v4", "honnef.co/go/tools", "sigs.k8s.io/controller-tools", "github.com/elastic/crd-ref-docs",
		"github.com/google/go-containerregistry", "github.com/yuin/goldmark",
	}
	tests := []string{"github.com/stretchr/testify", "go.uber.org/goleak", "sigs.k8s.io/controller-runtime", "k8s.io/apiserver"}
	compiled := strings.Fields(run("go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", "."))
	require.Contains(t, compiled, "github.com/cilium/networkdriver")
	requirements := func(dir string) string {
		data, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		require.NoError(t, err)
		require.Contains(t, string(data), "github.com/cilium/hive v")
		return string(data)
	}
	for _, module := range tools {
		require.NotContains(t, compiled, module, "modules with packages that are compiled")
		require.NotContains(t, requirements(dir), module+" ", "what the application requires")
		require.NotContains(t, requirements(root), module+" ", "what the driver requires")
	}
	for _, module := range tests {
		require.NotContains(t, compiled, module, "modules with packages that are compiled")
	}
}
