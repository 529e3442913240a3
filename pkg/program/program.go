// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package program turns a Hive into a command, so that all daemons handle flags, environment variables, the
// configuration directory, logging and signals in the same way.
//
// A flag's value comes from the first of these that sets it: the command line, the environment variable CILIUM_<FLAG>,
// the file with the flag's name in --config-dir (a mounted ConfigMap), and the default.
package program

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"syscall"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/job"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/spf13/viper"
	"k8s.io/klog/v2"

	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/version"
)

const (
	envPrefix = "CILIUM_"
	// slowHook is the duration above which a cell's start or stop hook is logged.
	slowHook = 100 * time.Millisecond
)

// Command returns a command that runs the cells until a signal arrives or a cell requests shutdown.
func Command(name, short string, cells ...cell.Cell) *cobra.Command {
	opts := hive.DefaultOptions()
	opts.EnvPrefix = envPrefix
	opts.LogThreshold = slowHook
	// Each module gets a job group and a health scope of its own.
	opts.ModulePrivateProviders = cell.ModulePrivateProviders{
		func(jobs job.Registry, health cell.Health, log *slog.Logger, id cell.ModuleID) job.Group {
			return jobs.NewGroup(health.NewScope(string(id)), job.WithLogger(log))
		},
	}
	lines := logging.NewRing()
	h := hive.NewWithOptions(opts, append(cells, cell.Provide(func() *logging.Ring { return lines }))...)

	cmd := &cobra.Command{
		Use: name, Short: short, Version: version.String(),
		Args: cobra.NoArgs, SilenceUsage: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return run(h, cmd.Flags(), io.MultiWriter(lines, cmd.ErrOrStderr()))
		},
	}
	h.RegisterFlags(cmd.Flags())
	registerFlags(cmd.Flags(), h.Viper())
	return cmd
}

const (
	flagConfigDir = "config-dir"
	flagDebug     = "debug"
	flagLogFormat = "log-format"
)

func registerFlags(flags *pflag.FlagSet, settings *viper.Viper) {
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	own.String(flagConfigDir, "", "Directory with one file per flag, named after the flag, such as a mounted ConfigMap")
	own.Bool(flagDebug, false, "Log debug messages too")
	own.String(flagLogFormat, formatText, "Format of the log: text or json")
	own.VisitAll(func(f *pflag.Flag) {
		// Both calls fail only if the name is empty.
		_ = settings.BindPFlag(f.Name, f)
		_ = settings.BindEnv(f.Name, envPrefix+strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_")))
	})
	flags.AddFlagSet(own)
}

func run(h *hive.Hive, flags *pflag.FlagSet, stderr io.Writer) error {
	settings := h.Viper()
	var unknown []string
	if dir := settings.GetString(flagConfigDir); dir != "" {
		values, rest, err := readConfigDir(dir, func(name string) bool { return flags.Lookup(name) != nil })
		if err != nil {
			return fmt.Errorf("--%s: %w", flagConfigDir, err)
		}
		unknown = rest
		if err := settings.MergeConfigMap(values); err != nil {
			return fmt.Errorf("--%s: %w", flagConfigDir, err)
		}
	}
	log, err := newLogger(stderr, settings.GetString(flagLogFormat), settings.GetBool(flagDebug))
	if err != nil {
		return err
	}
	klog.SetSlogLogger(log)
	if len(unknown) > 0 {
		log.Debug("Ignoring files in the configuration directory that match no flag", "files", unknown)
	}
	// The umask restricts the sockets to root from the moment they are created.
	syscall.Umask(0o077)
	log.Info("Starting", "version", version.String())
	err = h.Run(log)
	var populate hive.ErrPopulate
	if errors.As(err, &populate) {
		log.Debug("Cannot resolve the dependencies of the Hive cells", "error", populate.Pretty())
	}
	return err
}
