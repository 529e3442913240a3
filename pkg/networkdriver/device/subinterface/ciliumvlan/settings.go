// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ciliumvlan

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// runFile is in Cilium's container, whatever daemon.runPath is. Each run of Cilium writes it when it starts.
const runFile = "run/cilium/state/agent-runtime-config.json"

// settings are those of one run of Cilium's agent.
type settings struct {
	// process is the agent's directory in /proc, and run is its runFile.
	process string
	run     os.FileInfo
	// bypass is bpf.vlanBypass. devices has patterns, which can start with ! and end with +.
	bypass, devices []string
}

// findSettings returns nil if it sees no running Cilium.
func findSettings(proc string) *settings {
	own, _ := os.Readlink(filepath.Join(proc, "thread-self/ns/net"))
	entries, _ := os.ReadDir(proc)
	for _, entry := range entries {
		process := filepath.Join(proc, entry.Name())
		if readText(process, "comm") != "cilium-agent\n" {
			continue
		}
		// A tenant can give a process that name, but cannot run it on the host network.
		if network, err := os.Readlink(filepath.Join(process, "ns/net")); err == nil && network == own {
			if s := readSettings(process); s != nil {
				return s
			}
		}
	}
	return nil
}

// readSettings looks where Cilium does: at its flags, then its environment, and then its copy of cilium-config.
func readSettings(process string) *settings {
	args, environment := readText(process, "cmdline"), readText(process, "environ")
	given := func(flag string) []string {
		if values := valuesOf(strings.ReplaceAll(args, "--"+flag+"\x00", "--"+flag+"="), "--"+flag); values != nil {
			return values
		}
		return valuesOf(environment, "CILIUM_"+strings.ToUpper(strings.ReplaceAll(flag, "-", "_")))
	}
	dirs := given("config-dir")
	run, err := os.Stat(filepath.Join(process, "root", runFile))
	if err != nil || len(dirs) == 0 {
		return nil
	}
	// A newer directory is not in effect yet: Cilium is still starting, or it has mounted the ConfigMap itself.
	dir := filepath.Join(process, "root", dirs[len(dirs)-1])
	if info, err := os.Stat(dir); err != nil || info.ModTime().After(run.ModTime()) {
		return nil
	}
	list := func(flag string) []string {
		values := given(flag)
		if values == nil {
			values = []string{readText(dir, flag)}
		}
		return strings.Fields(strings.ReplaceAll(strings.Join(values, " "), ",", " "))
	}
	s := &settings{process: process, run: run, bypass: list("vlan-bpf-bypass"), devices: list("devices")}
	if !s.isCurrent() { // The process has exited, so an empty setting means nothing.
		return nil
	}
	return s
}

// readText returns "" for a file that it cannot read.
func readText(dir, name string) string {
	content, _ := os.ReadFile(filepath.Join(dir, name))
	return string(content)
}

// valuesOf returns the values of a name in a list of the form name=value, whose entries end with a zero byte.
func valuesOf(list, name string) (values []string) {
	for entry := range strings.SplitSeq(list, "\x00") {
		if value, found := strings.CutPrefix(entry, name+"="); found {
			values = append(values, value)
		}
	}
	return values
}

// isCurrent reports whether that run of Cilium goes on.
func (s *settings) isCurrent() bool {
	run, err := os.Stat(filepath.Join(s.process, "root", runFile))
	return err == nil && run.ModTime().Equal(s.run.ModTime())
}

func (s *settings) bypasses(vlan int) bool {
	return s != nil && slices.Contains(s.bypass, strconv.Itoa(vlan))
}

// selects reports whether the patterns of devices match an interface. The first match decides.
func (s *settings) selects(names ...string) bool {
	if s == nil {
		return false
	}
	for _, name := range names {
		for _, pattern := range s.devices {
			pattern, excludes := strings.CutPrefix(pattern, "!")
			if prefix := strings.TrimRight(pattern, "+"); name == pattern ||
				(prefix != pattern && strings.HasPrefix(name, prefix)) {
				return !excludes
			}
		}
	}
	return false
}
