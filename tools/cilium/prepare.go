// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package cilium adds the driver to the source of Cilium 1.20 and to its chart, and builds its programs.
package cilium

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"
)

const (
	ciliumModule  = "github.com/cilium/cilium"
	stateDBModule = "github.com/cilium/statedb"
	driverModule  = "github.com/cilium/networkdriver"
	cellsModule   = driverModule + "/integration/cilium"
)

// Prepare adds the driver, whose repository is in the directory driver, to a checkout of Cilium and to its chart.
func Prepare(ctx context.Context, checkout, driver string) error {
	driver, err := filepath.Abs(driver)
	if err != nil {
		return err
	}
	// go.sum is listed so that it is restored too.
	before, after, err := plan(checkout, slices.Concat(
		[]edit{{"VERSION", checkVersion}, {"go.mod", addModules(driver)}, {"go.sum", keep}},
		cellEdits(), clientEdits("."), chartEdits(ChartDir)))
	if err != nil {
		return fmt.Errorf("%w; nothing has changed. Use a Git checkout of Cilium 1.20, such as the tag v1.20.5", err)
	}
	if err = after.write(); err == nil {
		err = vendor(ctx, checkout)
	}
	if err != nil {
		return errors.Join(err, before.write())
	}
	return addSubchart(filepath.Join(checkout, ChartDir))
}

// AdaptVendored adapts the clients in a module that vendors Cilium, as [Prepare] adapts those of a checkout.
func AdaptVendored(module string) error {
	return apply(filepath.Join(module, "vendor"), append(clientEdits(ciliumModule), vendorEdits()...))
}

// vendor replaces the checkout's directory vendor only once the new one is complete.
func vendor(ctx context.Context, checkout string) error {
	temp, err := os.MkdirTemp(checkout, "_vendor")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	for _, args := range [][]string{{"mod", "tidy"}, {"mod", "vendor", "-o", filepath.Base(temp) + "/new"}} {
		if _, err := runGo(ctx, checkout, nil, args...); err != nil {
			return err
		}
	}
	if err := apply(filepath.Join(temp, "new"), vendorEdits()); err != nil {
		return err
	}
	// An overlay file system cannot rename a directory of a lower layer, so the old one is removed.
	if err := os.RemoveAll(filepath.Join(checkout, "vendor")); err != nil {
		return err
	}
	return os.Rename(filepath.Join(temp, "new"), filepath.Join(checkout, "vendor"))
}

// runGo runs the go command with further environment variables, and returns its output.
func runGo(ctx context.Context, dir string, env []string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s %s in %s: %w%s", args[0], args[1], dir, err, out)
	}
	return out, nil
}

func keep(text string) (string, error) { return text, nil }

func checkVersion(text string) (string, error) {
	if !strings.HasPrefix(text, "1.20.") {
		return "", fmt.Errorf("the version is %q", strings.TrimSpace(text))
	}
	return text, nil
}

// addModules makes Cilium's go.mod require the driver's modules from a directory.
func addModules(driver string) change {
	return func(text string) (string, error) {
		f, err := modfile.Parse("go.mod", []byte(text), nil)
		if err != nil {
			return "", err
		}
		if f.Module == nil || f.Module.Mod.Path != ciliumModule {
			return "", errors.New("the module is not " + ciliumModule)
		}
		err = errors.Join(
			pinStateDB(f),
			f.AddRequire(cellsModule, "v0.0.0"),
			f.AddReplace(driverModule, "", driver, ""),
			f.AddReplace(cellsModule, "", filepath.Join(driver, "integration", "cilium"), ""),
		)
		f.Cleanup()
		return string(modfile.Format(f.Syntax)), err
	}
}

// pinStateDB keeps Cilium's version, because Cilium does not compile with the driver's. The driver compiles with both.
func pinStateDB(f *modfile.File) error {
	for _, r := range f.Replace {
		if r.Old.Path == stateDBModule {
			return nil
		}
	}
	for _, r := range f.Require {
		if r.Mod.Path == stateDBModule {
			return f.AddReplace(stateDBModule, "", stateDBModule, r.Mod.Version)
		}
	}
	return errors.New("the module does not require " + stateDBModule)
}
