// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// machine maps paths to the files of a simulated machine. Those in bin are shell scripts.
type machine map[string]string

// run runs a command in the repository, on a machine that differs from a suitable one by m. $ROOT has its files.
func (m machine) run(t *testing.T, command string) (string, error) {
	files := machine{
		"etc/os-release": "ID=debian\nVERSION_ID=\"12\"\n", "dev/net/tun": "",
		"proc/meminfo": "MemTotal: 7900000 kB\n", "sys/fs/cgroup/memory.max": "max\n",
		"bin/uname": uname("Linux", "x86_64"), "bin/id": "echo 0", "bin/unshare": "", "bin/df": df("13000000"),
		"bin/go": `[ "$1" = env ] || { echo ran go; exit 1; }`, "bin/apt-get": "echo ran apt-get; exit 1",
		"bin/kind": `echo "ran kind $* with $KUBECONFIG" >&2`, "bin/kubectl": "echo resource.k8s.io/v1",
	}
	maps.Copy(files, m)
	root := t.TempDir()
	for path, text := range files {
		if strings.HasPrefix(path, "bin/") {
			text = "#!/bin/sh\n" + text
		}
		require.NoError(t, os.MkdirAll(filepath.Join(root, filepath.Dir(path)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(root, path), []byte(text), 0o755))
	}
	// Go's test cache notices a change only of files that the test itself has looked at.
	for _, script := range []string{"kind.sh", "trial.sh", "../preflight.sh", "../../Makefile"} {
		require.FileExists(t, script)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
	cmd.Dir = "../.."
	cmd.Env = []string{
		"ROOT=" + root, "NETWORKDRIVER_LAB_CACHE=" + root + "/cache", "PATH=" + root + "/bin:" + os.Getenv("PATH"),
	}
	out, err := cmd.CombinedOutput()
	return strings.ReplaceAll(string(out), root, ""), err
}

func uname(system, cpu string) string {
	return "s=" + system + " m=" + cpu + "; case $1 in -s) echo $s;; -m) echo $m;; *) echo $s $m;; esac"
}

func df(freeKiB string) string { return "echo; echo disk 0 0 " + freeKiB }

func TestPreflight(t *testing.T) {
	const command = `test/preflight.sh demo "$ROOT"`
	for _, suitable := range []machine{{}, {"bin/df": df("3000000"), "cache/kube/lock": ""}} {
		out, err := suitable.run(t, command)
		require.NoError(t, err, out)
		require.Empty(t, out)
	}
	for want, m := range map[string]machine{
		"this is Ubuntu 24.04": {"etc/os-release": "ID=ubuntu\nID_LIKE=debian\nPRETTY_NAME=\"Ubuntu 24.04\"\n"},
		"needs Debian 12":      {"etc/os-release": "ID=debian\nVERSION_ID=\"11\"\n"},
		"needs root":           {"bin/id": "echo 1000", "bin/df": "exit 1"},
		"needs --privileged":   {"bin/unshare": "exit 1"},
		"has 4096 MiB":         {"proc/meminfo": "MemTotal: 4194304 kB\n"},
		"has 2048 MiB":         {"sys/fs/cgroup/memory.max": "2147483648\n"},
		"has 3 GB free":        {"bin/df": df("3000000")},
	} {
		out, err := m.run(t, command)
		require.Error(t, err, want)
		require.Regexp(t, "(?s)"+want+".*make kind.*make check.*docker run", out)
	}
	out, err := machine{"bin/uname": uname("Darwin", "arm64")}.run(t, command)
	require.Error(t, err)
	require.Regexp(t, "(?s)this is Darwin arm64.*make kind\n$", out, "nothing else works there")
}

func TestPreflightComesFirst(t *testing.T) {
	for _, target := range []string{"demo", "test", "test-all"} {
		out, err := machine{"bin/id": "echo 1000"}.run(t, "make -j2 "+target)
		require.Error(t, err)
		require.Contains(t, out, "make "+target+" cannot run here")
		require.NotContains(t, out, "ran ")
	}
}

// The simulated go fails, so each run ends at the first build.
func TestKindCluster(t *testing.T) {
	const command = `make kind KIND_DIR="$ROOT/kind" KUBECONFIG="$ROOT/production"`
	out, _ := machine{}.run(t, command)
	require.Regexp(t, "(?s)ran kind create cluster [^\n]* with /kind/kubeconfig\n.*ran go", out)

	out, _ = machine{"bin/kind": `echo network-driver; echo "ran kind $1"`}.run(t, command)
	require.Contains(t, out, "ran kind export")
	require.NotContains(t, out, "ran kind create")

	out, _ = machine{"bin/kubectl": "echo resource.k8s.io/v1beta1"}.run(t, command)
	require.Contains(t, out, "older than Kubernetes 1.34")
	require.NotContains(t, out, "ran go")
}

func TestKindNamesWhatItNeeds(t *testing.T) {
	const command = `KUBECONFIG="$ROOT/kubeconfig" test/demo/kind.sh create`
	out, err := machine{}.run(t, "GO=missing-go "+command)
	require.Error(t, err)
	require.Contains(t, out, "Go is not on the PATH")
	require.NotContains(t, out, "ran kind")

	for kubelet, warns := range map[string]bool{"v1.34.0": true, "v1.34.1": true, "v1.34.2": false, "v1.34.10": false} {
		out, err := machine{"bin/kubectl": "echo resource.k8s.io/v1; echo " + kubelet}.run(t, command)
		require.NoError(t, err, out)
		require.Equal(t, warns, strings.Contains(out, "stops preparing claims"), kubelet)
	}
}

// The copy of the script finds the simulated programs, and not those in the repository's bin.
func TestFailedTrialShowsTheDriver(t *testing.T) {
	const command = `mkdir -p "$ROOT/test/demo" && cp test/demo/trial.sh "$ROOT/test/demo" &&
		KUBECONFIG=none "$ROOT/test/demo/trial.sh"`
	out, err := machine{"bin/helm": "", "bin/kubectl": `[ "$3" != rollout ]`}.run(t, command)
	require.Error(t, err)
	require.Regexp(t, "(?s)rollout status.*get pods.*get events.*logs", out)

	out, err = machine{"bin/helm": "", "bin/kubectl": ""}.run(t, command)
	require.NoError(t, err, out)
	require.NotContains(t, out, "logs")
}
