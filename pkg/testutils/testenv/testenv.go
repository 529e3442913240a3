// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package testenv checks what a test needs from its environment. If a need is not met, the test is skipped with a
// reason. If NETWORKDRIVER_REQUIRE lists that need (privileged, api, lab or browser), the test fails instead, so that
// CI cannot skip tests unnoticed.
package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	requireEnv  = "NETWORKDRIVER_REQUIRE"
	kubeBinEnv  = "NETWORKDRIVER_KUBE_BIN"
	fromMakeEnv = "NETWORKDRIVER_FROM_MAKE"
	labPFEnv    = "NETWORKDRIVER_LAB_PF"
	labUpEnv    = "NETWORKDRIVER_LAB_UP"
)

func missing(tb testing.TB, need, reason string) {
	tb.Helper()
	if slices.Contains(strings.Split(os.Getenv(requireEnv), ","), need) {
		tb.Fatalf("%s requires %s, but %s", requireEnv, need, reason)
	}
	tb.Skipf("needs %s: %s", need, reason)
}

// Privileged requires root, for tests that create network namespaces and interfaces.
func Privileged(tb testing.TB) {
	tb.Helper()
	if os.Geteuid() != 0 {
		missing(tb, "privileged", "the test does not run as root")
	}
}

// Debian is for privileged tests that run a program which the lab unpacks from this machine's Debian mirror.
func Debian(tb testing.TB) {
	tb.Helper()
	Privileged(tb)
	if release, _ := os.ReadFile("/etc/os-release"); !slices.Contains(strings.Fields(string(release)), "ID=debian") {
		missing(tb, "privileged", "this machine does not run Debian")
	}
}

// FromMake is for tests that build the agent with the Makefile's flags. Under other flags, they would compile every
// library again, which can exceed the time limit of go test.
func FromMake(tb testing.TB) {
	tb.Helper()
	if os.Getenv(fromMakeEnv) == "" {
		tb.Skip("the test builds the agent; make test-unit runs it")
	}
}

// Program is for tests that run a program which make setup installs. That needs root, so the program is required
// whenever privileges are.
func Program(tb testing.TB, name string) {
	tb.Helper()
	if _, err := exec.LookPath(name); err != nil {
		missing(tb, "privileged", name+" is not installed; run make setup")
	}
}

// Chromium returns the path of a Chromium binary, for tests that render web pages.
func Chromium(tb testing.TB) string {
	tb.Helper()
	for _, name := range []string{"chromium-headless-shell", "chromium"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	missing(tb, "browser", "Chromium is not installed; run make setup-browser")
	return ""
}

// KubeBin is for tests against a real API server. It returns the directory that holds kube-apiserver and etcd.
func KubeBin(tb testing.TB) string {
	tb.Helper()
	dir := os.Getenv(kubeBinEnv)
	if dir == "" {
		missing(tb, "api", kubeBinEnv+" does not name a directory with kube-apiserver and etcd")
	}
	for _, name := range []string{"kube-apiserver", "etcd"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			missing(tb, "api", err.Error())
		}
	}
	return dir
}

// LabPF is for tests on an emulated node. It returns the name of an SR-IOV PF that the test may reconfigure freely.
func LabPF(tb testing.TB) string {
	tb.Helper()
	Privileged(tb)
	pf := os.Getenv(labPFEnv)
	if pf == "" {
		missing(tb, "lab", labPFEnv+" does not name an SR-IOV physical function")
	}
	return pf
}

// LabUp is for tests that an end-to-end test starts inside its lab. It returns that lab's state directory.
func LabUp(tb testing.TB) string {
	tb.Helper()
	state := os.Getenv(labUpEnv)
	if state == "" {
		missing(tb, "lab", labUpEnv+" does not name the state directory of a running lab")
	}
	return state
}
