// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package wiring

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Config holds the driver's flags. It has one field for each flag of [Config.Flags].
type Config struct {
	EnableNetworkDriver         bool
	EnableCiliumNetworkDriver   bool
	NodeName                    string
	SysfsPath                   string
	NetSysctlPath               string
	KubeletRootDir              string
	NRISocketPath               string
	NRIPluginIndex              string
	CDISpecDir                  string
	GateHookPath                string
	JournalDir                  string
	AllowSharedRDMA             bool
	RenewInterfaces             string
	JournalBackupDir            string
	RefusedRuntimeHandlers      string
	TalosDefaultDHCPOff         bool
	CiliumVLANBypass            bool
	ClusterCIDRs                string
	NetworkDriverNamesInMetrics bool
	ReportUnenforcedPolicies    bool
	HostRunDir                  string

	AutoCreateCiliumNodeResource bool
}

// DefaultConfig returns the defaults of the flags.
func DefaultConfig() Config {
	return Config{
		ReportUnenforcedPolicies: true,
		KubeletRootDir:           "/var/lib/kubelet",
		NRISocketPath:            "/var/run/nri/nri.sock",
		NRIPluginIndex:           "10",
		CDISpecDir:               "/var/run/cdi",
		JournalDir:               "/run/cilium/networkdriver",

		RefusedRuntimeHandlers:       "runsc*,gvisor*,kata*",
		RenewInterfaces:              renewAuto,
		AutoCreateCiliumNodeResource: true,
	}
}

// Enabled is true for either spelling of the flag.
func (c Config) Enabled() bool { return c.EnableNetworkDriver || c.EnableCiliumNetworkDriver }

// The values of --renew-interfaces.
const (
	renewAuto   = "auto"
	renewAlways = "always"
	renewNever  = "never"
)

// MayRebind is false if --renew-interfaces forbids every driver rebind.
func (c Config) MayRebind() bool { return c.RenewInterfaces != renewNever }

// WhyRebind returns why the row's device needs a driver rebind after its pod, or "" if it needs none.
type WhyRebind = func(context.Context, *tables.DRAAllocation) string

// RebindReason applies --renew-interfaces. With "auto", whenAuto decides.
func (c Config) RebindReason(whenAuto WhyRebind) WhyRebind {
	return func(ctx context.Context, row *tables.DRAAllocation) string {
		switch c.RenewInterfaces {
		case renewAlways:
			return "--renew-interfaces is " + renewAlways
		case renewNever:
			return ""
		}
		return whenAuto(ctx, row)
	}
}

// ClusterPrefixes parses --cluster-cidrs. The result is nil if the flag is empty or invalid.
func (c Config) ClusterPrefixes() (entries []netip.Prefix, _ error) {
	if c.ClusterCIDRs == "" {
		return nil, nil
	}
	for text := range strings.SplitSeq(c.ClusterCIDRs, ",") {
		cidr, err := netip.ParsePrefix(strings.TrimSpace(text))
		if err != nil || cidr.Bits() == 0 {
			return nil, fmt.Errorf("--cluster-cidrs: %q is not a range of the cluster, such as 10.96.0.0/12", text)
		}
		entries = append(entries, cidr.Masked())
	}
	return entries, nil
}

// ClusterIPSet merges the entries of --cluster-cidrs. The result is nil if the flag is empty or invalid.
func (c Config) ClusterIPSet() (*netipx.IPSet, error) {
	entries, err := c.ClusterPrefixes()
	if entries == nil {
		return nil, err
	}
	var set netipx.IPSetBuilder
	for _, cidr := range entries {
		set.AddPrefix(cidr)
	}
	return set.IPSet()
}

// HostSysfs is where the chart mounts parts of the node's sysfs.
const HostSysfs = "/host/sys"

// isInCiliumRunDir reports whether Cilium's cleanup deletes the directory.
func isInCiliumRunDir(dir string) bool {
	dir = strings.TrimPrefix(filepath.Clean(dir), "/var") // /var/run is a link to /run.
	return dir == "/run/cilium" || strings.HasPrefix(dir, "/run/cilium/")
}

// Complete fills in the defaults that depend on the host, and validates the flag values.
func (c Config) Complete() (Config, error) {
	if !slices.Contains([]string{renewAuto, renewAlways, renewNever}, c.RenewInterfaces) {
		return c, fmt.Errorf("--renew-interfaces: %q must be %s, %s or %s", c.RenewInterfaces, renewAuto, renewAlways, renewNever)
	}
	if _, err := c.ClusterIPSet(); err != nil {
		return c, err
	}
	if c.NodeName == "" {
		c.NodeName = os.Getenv("K8S_NODE_NAME")
	}
	if c.NodeName == "" {
		name, err := os.Hostname()
		if err != nil {
			return c, fmt.Errorf("neither --node-name nor $K8S_NODE_NAME is set, and the host has no name: %w", err)
		}
		c.NodeName = name
	}
	if c.JournalBackupDir == "" && isInCiliumRunDir(c.JournalDir) {
		c.JournalBackupDir = "/run/cilium-network-driver"
	}
	if c.JournalBackupDir != "" && filepath.Clean(c.JournalBackupDir) == filepath.Clean(c.JournalDir) {
		return c, problem.Errorf("--journal-backup-dir: %s is also --journal-dir", c.JournalBackupDir).
			Fix("name another directory")
	}
	if c.SysfsPath == "" {
		c.SysfsPath = "/sys"
		if _, err := os.Stat(HostSysfs + "/bus/pci"); err == nil {
			c.SysfsPath = HostSysfs
		}
	}
	if c.NetSysctlPath == "" {
		c.NetSysctlPath = "/proc/sys/net"
		if _, err := os.Stat("/host/proc/sys/net"); err == nil {
			c.NetSysctlPath = "/host/proc/sys/net"
		}
	}
	return c, nil
}

// Flags implements [cell.Flagger].
func (c Config) Flags(flags *pflag.FlagSet) {
	flags.Bool("enable-network-driver", c.EnableNetworkDriver, "Enable the network driver")
	flags.Bool("enable-cilium-network-driver", c.EnableCiliumNetworkDriver, "Alias of --enable-network-driver")
	flags.String("node-name", c.NodeName, "Name of the Kubernetes node (default $K8S_NODE_NAME, else the host name)")
	flags.String("sysfs-path", c.SysfsPath, "Where the host's sysfs is mounted (default /host/sys when it is there, else /sys)")
	flags.String("net-sysctl-path", c.NetSysctlPath, "A writable mount of /proc/sys/net (default /host/proc/sys/net when it is there, else /proc/sys/net)")
	flags.String("host-run-dir", c.HostRunDir, "Where the node's /run is mounted, for the files that keep network managers off the driver's interfaces (default none)")
	flags.String("kubelet-root-dir", c.KubeletRootDir, "Kubelet's data directory, where plugins register")
	flags.String("nri-socket-path", c.NRISocketPath, "The container runtime's NRI socket")
	flags.String("nri-plugin-index", c.NRIPluginIndex, "Two-digit index that sets the driver's order among the runtime's NRI plugins")
	flags.String("cdi-spec-dir", c.CDISpecDir, "Directory from which the container runtime reads CDI specs; a reboot must empty it")
	flags.String("gate-hook-path", c.GateHookPath, "Path of networkdriver-hook, the same on the node and in the agent; the runtime calls it for containers that list a claim (default none)")
	flags.String("journal-dir", c.JournalDir, "Host directory in which the agent records devices' original state; it must outlive the agent's pod, but not a reboot")
	flags.String("journal-backup-dir", c.JournalBackupDir, "Directory on the node for a second copy of the journal (default /run/cilium-network-driver if --journal-dir is in /run/cilium, else none)")
	flags.String("refused-runtime-handlers", c.RefusedRuntimeHandlers, "Comma-separated shell patterns of the runtime handlers whose pods get no devices, because they do not use the pod's network namespace")
	flags.Bool("cilium-vlan-bypass", c.CiliumVLANBypass, "Assume that Cilium passes all VLANs if the agent cannot read Cilium's settings")
	flags.Bool("talos-default-dhcp-off", c.TalosDefaultDHCPOff,
		"Confirm that Talos does not run DHCP on new interfaces, so that the agent may create VFs there")
	flags.String("cluster-cidrs", c.ClusterCIDRs, "Comma-separated node, pod and Service ranges that stay on eth0, in addition to those that the operator finds")
	flags.Bool("network-driver-names-in-metrics", c.NetworkDriverNamesInMetrics,
		"Export metrics that name pods, claims, namespaces and networks; whoever reaches the port can read them")
	flags.Bool("report-unenforced-policies", c.ReportUnenforcedPolicies, "Report in a claim if a MultiNetworkPolicy is meant for a device that has no network")
	flags.Bool("allow-shared-rdma", c.AllowSharedRDMA, "In pools with claims: Any, give NICs' RDMA devices to pods although the kernel shares them among network namespaces; for pods that trust each other")
	flags.String("renew-interfaces", c.RenewInterfaces, "When to rebind the driver of a released VF or physical NIC, to delete links that a pod stacked on it: auto (after pods that had NET_ADMIN or could change the PTP clock), always or never")
	flags.Bool("auto-create-cilium-node-resource", c.AutoCreateCiliumNodeResource, "Create the node's CiliumNode and copy the Node's labels to it; disable if Cilium is installed")
}
