// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package version reports the version of the build.
package version

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// Version is set by the linker: -X github.com/cilium/networkdriver/pkg/version.Version=v1.2.3.
var Version = unknown

const (
	unknown = "dev"
	module  = "github.com/cilium/networkdriver"
)

// "go install" sets no linker flags, but records the module's version.
func init() {
	if info, ok := debug.ReadBuildInfo(); ok && Version == unknown {
		Version = moduleVersion(info)
	}
}

// moduleVersion returns the version of this module in a build, whose main module may be a different one.
func moduleVersion(info *debug.BuildInfo) string {
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if m.Path == module && m.Replace == nil && m.Version != "" && m.Version != "(devel)" {
			return m.Version
		}
	}
	return unknown
}

// String returns the version, the Go release and, if the build recorded it, the commit.
func String() string {
	commit := ""
	dirty := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			switch {
			case s.Key == "vcs.revision":
				commit = "commit " + s.Value[:min(12, len(s.Value))]
			case s.Key == "vcs.modified" && s.Value == "true":
				dirty = "-dirty"
			}
		}
	}
	if commit != "" {
		commit += dirty + ", "
	}
	return fmt.Sprintf("%s (%s%s)", Version, commit, runtime.Version())
}
