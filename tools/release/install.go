// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	chartv2 "helm.sh/helm/v4/pkg/chart/v2"

	"github.com/cilium/networkdriver/tools/chart"
	"github.com/cilium/networkdriver/tools/installer"
)

// maxWait is how long a rollout may make no progress. It allows for a slow download of the images.
const maxWait = 5 * time.Minute

// install installs the driver from the files in dir. Once the registry and the cluster have passed the checks, it runs
// the command build, which builds the plugin, and those files unless they are prebuilt.
func install(ctx context.Context, o installer.Options, to, dir string, prebuilt bool, build []string) error {
	if len(build) == 0 {
		return errors.New("name the command that builds the files after the flags")
	}
	r, err := openRegistry(ctx, to)
	if err != nil {
		return err
	}
	if prebuilt {
		_, o.Chart, err = readChart(dir)
	} else {
		o.Chart, err = chart.Load()
	}
	if err != nil {
		return err
	}
	var result *pushed
	o.Out = os.Stdout
	o.Registry = r.prefix
	o.Repositories = r.helmValues()
	o.Timeout = maxWait
	o.Publish = func(ctx context.Context) (*chartv2.Chart, error) {
		fmt.Println("Building. The first time, this takes several minutes.")
		cmd := exec.CommandContext(ctx, build[0], build[1:]...)
		cmd.Stdout = os.Stdout
		cmd.Stderr = os.Stderr
		if err := cmd.Run(); err != nil {
			return nil, fmt.Errorf("build the images and the plugin: %w", err)
		}
		built, err := readFiles(dir)
		if err == nil {
			result, err = r.pushFiles(ctx, os.Stdout, built)
		}
		return built.chart, err
	}
	o.BackupDir = filepath.Dir(filepath.Clean(dir)) // The next build empties dir itself.
	err = installer.Run(ctx, o)
	if result != nil { // The build has replaced the previous chart, and a failure may call for a Helm command.
		result.printVariables(os.Stdout)
	}
	return err
}
