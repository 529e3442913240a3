// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cilium

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// operatorVariant ends the names of the program and the image of the operator that needs no cloud.
const operatorVariant = "-generic"

// Build says how to build the programs.
type Build struct {
	// Prepared is the result of [Source.PrepareCopy].
	Prepared string
	// Arch is the CPU architecture, and DriverVersion is the version that the driver reports.
	Arch, DriverVersion string
	// Tags are comma-separated build tags in addition to Cilium's.
	Tags string
}

// Layer maps the paths in an image, without the first slash, to files on this machine.
type Layer map[string]string

// Build builds into dir what the images of the agent and of the operator get.
func (s Source) Build(ctx context.Context, b Build, dir string) (agent, operator Layer, _ error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, nil, err
	}
	envoy, err := envoyVersion(s.Dir)
	if err != nil {
		return nil, nil, err
	}
	// Cilium's version has three fields: the release, a revision and a date.
	ldflags := fmt.Sprintf("-s -w -X '%[1]s/pkg/version.ciliumVersion=%[2]s networkdriver-%[5]s unknown' "+
		"-X %[1]s/pkg/envoy.requiredEnvoyVersionSHA=%[3]s -X %[4]s/pkg/version.Version=v%[5]s",
		ciliumModule, s.Version, envoy, driverModule, b.DriverVersion)
	agent = Layer{}
	operator = Layer{}
	for _, p := range []struct {
		name, module, pkg, tags string
		images                  []Layer
	}{
		// The tags are those of Cilium's Makefile.defs and operator/Makefile.
		{"cilium-agent", b.Prepared, "./daemon", "osusergo", []Layer{agent}},
		{"cilium-operator" + operatorVariant, b.Prepared, "./operator", "osusergo,ipam_provider_operator", []Layer{operator}},
		{"networkdriver-dbg", s.driver, "./cmd/cilium-dbg", "", []Layer{agent, operator}},
		{"networkdriver-hook", s.driver, "./cmd/networkdriver-hook", "", []Layer{agent}},
		{"install-cni", s.driver, "./cmd/install-cni", "", []Layer{agent}},
		{"amd-host-device", s.driver, "./cmd/amd-host-device", "", []Layer{agent}},
	} {
		file := filepath.Join(dir, p.name)
		tags := p.tags + "," + b.Tags
		if _, err := runGo(ctx, p.module, []string{"CGO_ENABLED=0", "GOOS=linux", "GOARCH=" + b.Arch},
			"build", "-o="+file, "-trimpath", "-buildvcs=false", "-tags="+tags, "-ldflags="+ldflags, p.pkg); err != nil {
			return nil, nil, err
		}
		for _, image := range p.images {
			image["usr/bin/"+p.name] = file
		}
	}
	if s.isCheckout {
		err = addDatapath(agent, b.Prepared)
	}
	return agent, operator, err
}

// addDatapath adds the sources that the agent compiles on each node. A checkout's may differ from the published image's.
func addDatapath(agent Layer, source string) error {
	return fs.WalkDir(os.DirFS(source), "bpf", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() && !strings.Contains(name, "tests/") {
			agent["var/lib/cilium/"+name] = filepath.Join(source, name)
		}
		return err
	})
}

var envoyImage = regexp.MustCompile(`(?m)^ARG CILIUM_ENVOY_IMAGE=[^:]+:(?:[^@]*-)?([0-9a-f]{40})@`)

// envoyVersion returns the commit of the Envoy in Cilium's image. The agent refuses any other.
func envoyVersion(source string) (string, error) {
	file := filepath.Join(source, "images", "cilium", "Dockerfile")
	data, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	match := envoyImage.FindSubmatch(data)
	if match == nil {
		return "", fmt.Errorf("%s has no CILIUM_ENVOY_IMAGE with a commit in its tag; use a release of Cilium 1.20", file)
	}
	return string(match[1]), nil
}
