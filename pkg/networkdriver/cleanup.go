// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"context"
	"log/slog"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/cleanup"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
)

// cleanupFlags are the flags of the command cleanup. Those in Config have the agent's names and defaults.
type cleanupFlags struct {
	wiring.Config
	driverNames, removeVFs []string
}

// CleanupCommand returns the command that removes an uninstalled driver from a node.
func CleanupCommand() *cobra.Command {
	f := &cleanupFlags{Config: wiring.DefaultConfig()}
	cmd := &cobra.Command{
		Use: "cleanup", Short: "Restore the node's devices and remove what the uninstalled driver has left",
		Args: cobra.NoArgs, SilenceUsage: true, RunE: runUntilSignal(f.cleanUp),
	}
	shared := cmd.PersistentFlags()
	shared.StringSliceVar(&f.driverNames, "driver-names", []string{v2alpha1.DefaultDriverName},
		"All names under which the driver has run")
	shared.StringVar(&f.KubeletRootDir, "kubelet-root-dir", f.KubeletRootDir, "Kubelet's data directory")
	flags := cmd.Flags()
	flags.StringSliceVar(&f.removeVFs, "remove-vfs", nil, "PFs whose VFs are removed, whoever has created them")
	for name, value := range map[string]*string{
		"journal-dir": &f.JournalDir, "journal-backup-dir": &f.JournalBackupDir, "cdi-spec-dir": &f.CDISpecDir,
		"gate-hook-path": &f.GateHookPath, "host-run-dir": &f.HostRunDir, "sysfs-path": &f.SysfsPath,
		"net-sysctl-path": &f.NetSysctlPath, "renew-interfaces": &f.RenewInterfaces,
	} {
		flags.StringVar(value, name, *value, "The value of the agent's flag of this name")
	}
	cmd.AddCommand(&cobra.Command{
		Use: "confirm", Short: "After a cleanup, let kubelet finish the deletion of pods; runs until stopped",
		Args: cobra.NoArgs, SilenceUsage: true, RunE: runUntilSignal(f.confirm),
	})
	return cmd
}

func runUntilSignal(run func(context.Context, *slog.Logger) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		syscall.Umask(0o077) // Only root may use the socket.
		ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
		defer stop()
		return run(ctx, slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)))
	}
}

func (f *cleanupFlags) cleanUp(ctx context.Context, log *slog.Logger) error {
	c, err := f.Complete()
	if err != nil {
		return err
	}
	bootID, err := wiring.ReadBootID()
	if err != nil {
		return err
	}
	managers := netmanager.New(c.HostRunDir)
	err = cleanup.Run(ctx, cleanup.Params{
		Logger: log, Kinds: ownKinds(managers, nil), DriverNames: f.driverNames, RemoveVFs: f.removeVFs,
		RebindReason: c.RebindReason(func(context.Context, *tables.DRAAllocation) string {
			return "the capabilities of its pod are unknown"
		}),
		NetManagers: managers, Owners: ownership.NICs{Dir: nicowner.Default}, BootID: bootID,
		JournalDir: c.JournalDir, JournalBackupDir: c.JournalBackupDir,
		JournalSubdirs: []string{pod.GatesDir, pod.RDMAFilesDir, subinterface.UplinksDir},
		KubeletRootDir: c.KubeletRootDir, CDISpecDir: c.CDISpecDir, GateHookPath: c.GateHookPath,
		Proc: "/proc", Sysfs: c.SysfsPath, NetSysctls: c.NetSysctlPath, BPFFS: pod.BPFFSPaths(c),
	})
	if err == nil {
		log.Info("The node is clean")
	}
	return err
}

func (f *cleanupFlags) confirm(ctx context.Context, log *slog.Logger) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, name := range f.driverNames {
		group.Go(panics.Guard(func() error { return dra.ConfirmUnprepare(ctx, log, f.KubeletRootDir, name) }))
	}
	return group.Wait()
}
