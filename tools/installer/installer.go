// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package installer installs or upgrades the driver in the cluster of the current kubeconfig, for "make install". It
// runs on the user's computer, so it must import no package that builds only on Linux.
package installer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode"

	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// Options describe one installation.
type Options struct {
	// Out receives the progress, the warnings and the report.
	Out io.Writer
	// Chart is the chart to check the cluster with. Apart from its version, it must equal the chart of Publish.
	Chart *chartv2.Chart
	// Publish builds and pushes the images, builds Plugin, and returns the chart that names those images.
	Publish func(context.Context) (*chartv2.Chart, error)
	// Registry is the host and path under which the nodes find the images.
	Registry string
	// Repositories has the Helm values for the names of the images, if the registry refuses the chart's defaults.
	Repositories map[string]string
	// Architectures are those of the images.
	Architectures []string
	// ValuesFile optionally names a file with Helm values, which override those of the platform and the release.
	ValuesFile string
	// Changelog is the text of CHANGELOG.md, which has the steps of an upgrade.
	Changelog string
	// Confirm asks whether an upgrade that skips a release may go on.
	Confirm func(context.Context) (bool, error)
	// BackupDir gets a copy of the objects whose CRDs the release takes over from Cilium.
	BackupDir string
	// Plugin is the path of the built kubectl plugin.
	Plugin string
	// PluginDir is the directory for the plugin. If it is empty, the installer chooses one.
	PluginDir string
	// Timeout is how long the rollout may make no progress.
	Timeout time.Duration
}

// Run checks the cluster, publishes the images, runs Helm, waits for the rollout, reports what the agents find, and
// installs the plugin. Nothing changes unless all checks pass.
func Run(ctx context.Context, o Options) error {
	c, err := connect()
	if err != nil {
		return err
	}
	return run(ctx, c, o)
}

func run(ctx context.Context, c *cluster, o Options) error {
	pluginDir, err := choosePluginDir(o.PluginDir)
	if err != nil {
		return err
	}
	version, err := c.checkServer(o.Chart)
	if err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	fmt.Fprintf(o.Out, "Cluster: context %s, %s, Kubernetes %s\n", c.context, c.config.Host, version)
	p, err := c.plan(ctx, o.Chart, o)
	if err == nil {
		err = c.check(ctx, p, o)
	}
	if err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	shown := map[string]bool{}
	printNew(o.Out, shown, "", p.notes)
	confirmed := p.span
	if err := confirmSkip(ctx, o, confirmed); err != nil {
		return fmt.Errorf("%w\nNothing was changed", err)
	}
	chart, err := o.Publish(ctx)
	if err != nil {
		return err
	}
	// A build can take many minutes, in which someone may change the release's values or its version.
	p, err = c.plan(ctx, chart, o)
	if err != nil {
		return err
	}
	printNew(o.Out, shown, "", p.notes)
	if p.span != confirmed {
		if err := confirmSkip(ctx, o, p.span); err != nil {
			return err
		}
	}
	saved, err := c.saveCiliumsConfigs(ctx, p.ciliumsCRDs, o.BackupDir)
	if err != nil {
		return fmt.Errorf("save the configs of Cilium's own driver: %w\nNothing was changed in the cluster", err)
	}
	if saved != "" {
		fmt.Fprintf(o.Out, "Saved the configs of Cilium's own driver in %s. Keep that file to return to it.\n", saved)
	}
	fmt.Fprintf(o.Out, "Running Helm for version %s.\n", chart.Metadata.Version)
	if _, err := c.runHelm(ctx, chart, p, apply); apierrors.IsConflict(err) { // Helm's dry run sends no object.
		return fmt.Errorf("%w\nSomeone has edited that field: undo the edit, or run helm upgrade once with --force-conflicts", err)
	} else if err != nil {
		return err
	}
	err = c.waitForRollout(ctx, o.Out, p.namespace, o.Timeout)
	if ctx.Err() == nil { // One node that is down stalls the rollout, and must not hide what the others find.
		err = errors.Join(err, c.reportFindings(ctx, o.Out, p.namespace))
	}
	if ctx.Err() != nil {
		return errors.New("interrupted; the rollout continues, and make install can run again")
	}
	// One broken node must not leave the user without the plugin.
	return errors.Join(err, installPlugin(o.Out, o.Plugin, pluginDir))
}

// expandHome replaces a leading ~/, which zsh leaves in an argument of make.
func expandHome(path string) string {
	rest, found := strings.CutPrefix(path, "~/")
	if home, err := os.UserHomeDir(); found && err == nil {
		return filepath.Join(home, rest)
	}
	return path
}

// printNew prints the lines that were not shown before.
func printNew(out io.Writer, shown map[string]bool, prefix string, lines []string) {
	for _, line := range lines {
		if !shown[line] {
			shown[line] = true
			fmt.Fprintln(out, prefix+printable(line))
		}
	}
}

// printable replaces the control characters of a text from the cluster, which a terminal would interpret.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}
