// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// gnuOnly matches programs and flags that macOS lacks or reads differently, and syntax that bash 3.2 lacks.
var gnuOnly = regexp.MustCompile(`\b(xargs -\w*[rd]|sha\d+sum|md5sum|sed -\w*[irz]|cp [^;|&]*--|grep -\w*P|` +
	`readlink|realpath|nproc|tac|timeout|stat -c|date -d|install -D|` +
	`mapfile|readarray|declare -A)\b|\|&|&>>|\$\{\w+(,|\^)`)

// TestInstallRecipesArePortable reads the commands that make would run, and those that it runs for its variables.
func TestInstallRecipesArePortable(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "make", "-n", "SHELL=/bin/bash -x",
		"REGISTRY=registry.example.com", "install", "install-files", "push", "images", "kind")
	cmd.Dir = repository
	cmd.Env = append(os.Environ(), "MAKEFLAGS=", "FROM=")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, string(out))
	for _, want := range []string{"bin/release install", "bin/images --dir", "+ git rev-parse"} {
		require.Contains(t, string(out), want)
	}
	require.NotContains(t, string(out), "+ bin/release", "make -n must not install")
	require.Empty(t, gnuOnly.FindAllString(string(out), -1))

	makefile, err := os.ReadFile(repository + "/Makefile")
	require.NoError(t, err)
	// These variables run their commands only in a checkout with changes.
	require.Empty(t, gnuOnly.FindAllString(strings.Join(
		regexp.MustCompile(`(?m)^(UNTRACKED|CHANGES|PUSH_VERSION) .*`).FindAllString(string(makefile), -1), "\n"), -1))
	newerThan381 := regexp.MustCompile(`(?m)^\.(ONESHELL|SHELLFLAGS|RECIPEPREFIX)|^\w+ *(!=|::=)|` +
		`^undefine |: private |&:|\$\((file|let|intcmp) `)
	require.Empty(t, newerThan381.FindAllString(string(makefile), -1))
}

// TestHostProgramsArePortable compiles nothing, because a build for macOS takes minutes. It finds a package without
// files for macOS, and a package of this project that calls the kernel as only Linux allows.
func TestHostProgramsArePortable(t *testing.T) {
	linuxOnly := func(dir string, programs ...string) []string {
		cmd := exec.CommandContext(t.Context(), "go", append([]string{
			"list", "-deps", "-f", `{{range .Imports}}{{$.ImportPath}} imports {{.}}{{"\n"}}{{end}}`,
		}, programs...)...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "GOOS=darwin", "GOARCH=arm64", "CGO_ENABLED=0")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, string(out))
		return regexp.MustCompile(`(?m)^github.com/cilium/networkdriver/\S+ imports \S+/(sys/unix|netlink|netns)$`).
			FindAllString(string(out), -1)
	}
	require.Empty(t, linuxOnly("..", "./release", "./images"))
	require.Empty(t, linuxOnly(repository, "./cmd/kubectl-ndev"))
	require.NotEmpty(t, linuxOnly(repository, "./pkg/networkdriver/types"), "the control")
}

// The first build of bin/release takes minutes.
func TestEmptyRegistryStopsBeforeAnyBuild(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "make", "-n", "install", "REGISTRY=")
	cmd.Dir = repository
	cmd.Env = append(os.Environ(), "MAKEFLAGS=")
	out, err := cmd.CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "set REGISTRY")
	require.NotContains(t, string(out), "go build")
}
