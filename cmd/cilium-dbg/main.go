// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command cilium-dbg inspects a running agent or operator.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cilium/hive/shell"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/bugreport"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/k8s/client/hostapi"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/debug"
	"github.com/cilium/networkdriver/pkg/version"
)

// Default directories of the agent.
const (
	defaultJournalDir = "/run/cilium/networkdriver"
	defaultCDIDir     = "/var/run/cdi"
)

func main() {
	if err := command(filepath.Base(os.Args[0])).Execute(); err != nil {
		os.Exit(1)
	}
}

// command returns the program with the name under which it was started. Cilium's images have a cilium-dbg of their own.
func command(name string) *cobra.Command {
	defaultSocket := hostapi.SocketPath
	if name != hostapi.DebugCommand {
		name = "cilium-dbg"
		defaultSocket = debugapi.DefaultSocketPath
	}
	root := &cobra.Command{
		Use: name, Short: "Inspect a running agent or operator",
		Version: version.String(), SilenceUsage: true,
	}
	socket := root.PersistentFlags().String("socket-path", defaultSocket,
		"Path of the unix socket of the agent or operator")
	program := func() debug.Client { return debug.NewClient(*socket) }
	root.AddCommand(statedbCommand(program), devicesCommand(program), statusCommand(program), bugreportCommand(program), shellCommand())
	root.AddCommand(probeCommand())
	return root
}

func statedbCommand(program func() debug.Client) *cobra.Command {
	return &cobra.Command{
		Use: "statedb [dump | TABLE]", Short: "Print all StateDB tables, or one, as JSON",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var raw json.RawMessage
			if len(args) == 0 || args[0] == "dump" {
				raw, err = program().Dump(cmd.Context())
			} else {
				raw, err = program().DumpTable(cmd.Context(), args[0])
			}
			if err != nil {
				return err
			}
			return printJSON(cmd.OutOrStdout(), raw)
		},
	}
}

func devicesCommand(program func() debug.Client) *cobra.Command {
	var output format
	cmd := &cobra.Command{
		Use: "networkdriver", Short: "Print the network devices and the pods that have them",
		Args:              cobra.NoArgs,
		PersistentPreRunE: func(*cobra.Command, []string) error { return output.check() },
		RunE: func(cmd *cobra.Command, _ []string) error {
			devices, err := program().Devices(cmd.Context())
			if err != nil {
				return err
			}
			return printAs(output, cmd.OutOrStdout(), devices, printDevices)
		},
	}
	cmd.PersistentFlags().StringVarP((*string)(&output), "output", "o", "table", "Format: table or json")
	cmd.AddCommand(checkCommand(program, &output), interfacesCommand(program, &output), tapCommand(program))
	return cmd
}

// statusInterval is the delay between two requests of "status --wait".
const statusInterval = 250 * time.Millisecond

func statusCommand(program func() debug.Client) *cobra.Command {
	liveness := false
	wait := time.Duration(0)
	cmd := &cobra.Command{
		Use: "status", Short: "Report whether the agent or operator is ready, and fail with the reasons if not",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client := program()
			end := time.Now().Add(wait)
			status, err := client.Status(cmd.Context())
			for (err != nil || !status.Ready) && time.Now().Before(end) && concurrency.Sleep(cmd.Context(), statusInterval) {
				status, err = client.Status(cmd.Context())
			}
			if err != nil {
				return err
			}
			for _, f := range status.Failures {
				fmt.Fprintf(cmd.OutOrStdout(), "%s: %s\n", f.Check, f.Reason)
			}
			switch {
			case !status.Live:
				return errors.New("the program hangs and must be restarted")
			case !status.Ready && !liveness:
				return errors.New("the program is not ready")
			case status.Ready:
				fmt.Fprintln(cmd.OutOrStdout(), "Ready")
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&liveness, "liveness", false, "Fail only when a restart is needed")
	cmd.Flags().DurationVar(&wait, "wait", 0, "First wait up to this long for the program to become ready")
	return cmd
}

func bugreportCommand(program func() debug.Client) *cobra.Command {
	output := ""
	params := bugreport.Params{JournalDir: defaultJournalDir, CDIDir: defaultCDIDir, Links: bugreport.ReadLinks}
	params.Sysfs = "/sys" // The agent's container is on the host network, so its own sysfs shows the host's interfaces.
	cmd := &cobra.Command{
		Use: "bugreport", Short: "Collect diagnostics of the program and the node into an archive, without secrets",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			out := cmd.OutOrStdout()
			switch {
			case output != "-":
				file, createErr := os.OpenFile(output, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
				if createErr != nil {
					return createErr
				}
				defer func() { err = errors.Join(err, file.Close()) }()
				out = file
			case out == os.Stdout && isTerminal(os.Stdout):
				return errors.New("refusing to write the archive to a terminal: use --output or redirect it, as in " +
					"> bugreport.tar.gz")
			}
			params.Program = program()
			params.CheckNode = program().CheckNode
			params.Now = time.Now()
			missing, err := bugreport.Write(cmd.Context(), out, params)
			for _, m := range missing {
				fmt.Fprintln(cmd.ErrOrStderr(), "Not in the archive:", m)
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&output, "output", "o", "-", "File to write, or - for the standard output")
	flags.StringVar(&params.JournalDir, "journal-dir", params.JournalDir,
		"Journal directory to read if the agent does not respond")
	flags.StringVar(&params.CDIDir, "cdi-spec-dir", params.CDIDir,
		"CDI spec directory to read if the agent does not respond")
	return cmd
}

func isTerminal(f *os.File) bool {
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}

func shellCommand() *cobra.Command {
	cmd := shell.ShellCmd(debugapi.DefaultShellSocketPath, "cilium> ", nil)
	cmd.Short = "Run a command in the program's shell, or open the shell when none is given"
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		path, err := cmd.Flags().GetString(shell.ShellSockPathName)
		if err != nil {
			return err
		}
		if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("neither agent nor operator is running here: the shell's socket %s does not exist "+
				"(set another path with --%s)",
				path, shell.ShellSockPathName)
		}
		return nil
	}
	return cmd
}

func printJSON(w io.Writer, raw json.RawMessage) error {
	var out bytes.Buffer
	if err := json.Indent(&out, bytes.TrimSpace(raw), "", "  "); err != nil {
		return fmt.Errorf("the response is not JSON: %w", err)
	}
	out.WriteByte('\n')
	_, err := out.WriteTo(w)
	return err
}

func printDevices(w io.Writer, devices []debug.Device) error {
	table := newTable(w)
	fmt.Fprintln(table, "DEVICE\tMANAGER\tPOOL\tCLAIM\tPOD\tINTERFACE\tVLAN\tNETWORK\tADDRESSES\tHEALTH\tSTATE")
	for _, d := range devices {
		vlan := ""
		state := d.State
		health := "Healthy"
		if d.VLAN != 0 {
			vlan = strconv.Itoa(d.VLAN)
		}
		if d.Reason != "" {
			state += ": " + d.Reason
		}
		switch {
		case len(d.Faults) > 0:
			health = strings.Join(d.Faults, ",")
		case d.State == "NotOffered":
			health = "-"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", d.Device, d.Manager, dash(d.Pool), dash(d.Claim), dash(d.Pod),
			dash(d.Interface), dash(vlan), dash(d.Network), dash(strings.Join(d.Addresses, ",")), health, state)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	return printPools(w, devices)
}

// printPools prints the number of prepared and free devices in each pool.
func printPools(w io.Writer, devices []debug.Device) error {
	free := map[string]int{}
	prepared := map[string]int{}
	pools := map[string]bool{}
	for _, d := range devices {
		switch {
		case d.Pool == "":
			continue
		case d.Claim == "":
			free[d.Pool]++
		default:
			prepared[d.Pool]++
		}
		pools[d.Pool] = true
	}
	if len(pools) == 0 {
		return nil
	}
	table := newTable(w)
	fmt.Fprintln(table, "\nPOOL\tPREPARED\tFREE")
	for _, pool := range slices.Sorted(maps.Keys(pools)) {
		fmt.Fprintf(table, "%s\t%d\t%d\n", pool, prepared[pool], free[pool])
	}
	return table.Flush()
}

func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
