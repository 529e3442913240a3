// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"helm.sh/helm/v4/pkg/chart/v2/loader"

	"github.com/cilium/networkdriver/tools/cilium"
)

// The usual names of the repositories for Cilium with the driver, below REGISTRY.
const (
	ciliumAgentRepository    = "cilium/cilium"
	ciliumOperatorRepository = "cilium/operator-generic"
	ciliumChartRepository    = "charts/cilium"
)

type ciliumOptions struct {
	checkout, mirror, tags string
	architectures          []string
}

// pushCilium builds Cilium with the driver in dir, pushes its images and chart, and prints the Helm command.
func (s *source) pushCilium(ctx context.Context, out io.Writer, o ciliumOptions, dir, to string) error {
	if dir == "" || len(o.architectures) == 0 {
		return fmt.Errorf("the build directory is %q and the architectures are %q; set both", dir, o.architectures)
	}
	r, err := openRepositories(ctx, to, ciliumAgentRepository, ciliumOperatorRepository, ciliumChartRepository)
	if err != nil {
		return err
	}
	from, err := cilium.OpenSource(ctx, o.checkout, s.repository)
	if err != nil {
		return err
	}
	// The build takes many minutes, so everything that it needs is checked first.
	agents, err := openBases(ctx, from.Images.Agent, o.mirror, o.architectures)
	if err != nil {
		return err
	}
	operators, err := openBases(ctx, from.Images.Operator, o.mirror, o.architectures)
	if err != nil {
		return err
	}
	prepared := filepath.Join(dir, "source")
	fmt.Fprintf(out, "Adding the driver to a copy of Cilium %s\n", from.Version)
	if err := from.PrepareCopy(ctx, prepared); err != nil {
		return err
	}
	digests := sha256.New()
	for i, arch := range o.architectures {
		fmt.Fprintf(out, "Building for %s; the first build takes about 25 CPU minutes\n", arch)
		agent, operator, err := from.Build(ctx, cilium.Build{
			Prepared: prepared, Arch: arch, DriverVersion: s.version, Tags: o.tags,
		}, filepath.Join(dir, "linux-"+arch))
		if err != nil {
			return err
		}
		agents[i], err = withLayer(agents[i], agent)
		if err != nil {
			return err
		}
		operators[i], err = withLayer(operators[i], operator)
		if err != nil {
			return err
		}
		agentDigest, agentErr := agents[i].Digest()
		operatorDigest, operatorErr := operators[i].Digest()
		if err := errors.Join(agentErr, operatorErr); err != nil {
			return err
		}
		fmt.Fprint(digests, agentDigest, operatorDigest)
	}
	// The content is part of the name, because the driver's version says nothing about the checkout or the base images.
	build := fmt.Sprintf("networkdriver-%s-%.4x", s.version, digests.Sum(nil))
	tag := ":v" + from.Version + "-" + build
	images := cilium.Images{Agent: r.name(ciliumAgentRepository) + tag, Operator: r.name(ciliumOperatorRepository) + tag}
	name := r.name(ciliumChartRepository)
	version := from.Version + "+" + build
	reference := fmt.Sprintf("oci://%s --version %s", name, version)
	if r.plainHTTP {
		reference += " --plain-http"
	}
	chartDir := filepath.Join(prepared, cilium.ChartDir)
	if err := cilium.SetOrigin(chartDir, images, reference); err != nil {
		return err
	}
	chart, err := s.packCiliumChart(chartDir, version, dir)
	if err != nil {
		return err
	}
	if err := r.pushImage(ctx, out, images.Agent, agents); err != nil {
		return fmt.Errorf("push %s: %w", images.Agent, err)
	}
	if err := r.pushImage(ctx, out, images.Operator, operators); err != nil {
		return fmt.Errorf("push %s: %w", images.Operator, err)
	}
	if err := r.pushChart(ctx, out, name+":"+version, chart); err != nil {
		return fmt.Errorf("push %s:%s: %w", name, version, err)
	}
	command := "helm upgrade cilium " + reference + " -n kube-system --reset-then-reuse-values --set networkDriver.enabled=true"
	fmt.Fprintf(out, "\nFor the Helm commands of the manual, set:\n\nexport CILIUM_CHART=%s\n", shellQuote(chart.file))
	fmt.Fprintf(out, "\nReplace Cilium's programs and enable the driver with:\n\n%s\n", command)
	return nil
}

// packCiliumChart gives the prepared chart its version, and packs it into dir.
func (s *source) packCiliumChart(prepared, version, dir string) (f files, err error) {
	f.chart, err = loader.Load(prepared)
	if err != nil {
		return f, fmt.Errorf("read %s: %w", prepared, err)
	}
	f.chart.Metadata.Version = version
	f.file, err = s.saveChart(f.chart, dir)
	return f, err
}
