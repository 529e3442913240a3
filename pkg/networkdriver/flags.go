// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"github.com/spf13/pflag"
)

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
	flags.String("cluster-cidrs", c.ClusterCIDRs, "Comma-separated node, pod and Service ranges, which stay reachable by eth0 in a pod with a preferred route")
	flags.Bool("network-driver-names-in-metrics", c.NetworkDriverNamesInMetrics,
		"Export metrics that name pods, claims, namespaces and networks; whoever reaches the port can read them")
	flags.Bool("report-unenforced-policies", c.ReportUnenforcedPolicies, "Report in a claim if a MultiNetworkPolicy is meant for a device that has no network")
	flags.Bool("allow-shared-rdma", c.AllowSharedRDMA, "Give NICs' RDMA devices to pods although the kernel shares them among network namespaces; for pods that trust each other")
	flags.String("renew-interfaces", c.RenewInterfaces, "When to rebind the driver of a released VF or physical NIC, to delete links that a pod stacked on it: auto (after pods with NET_ADMIN), always or never")
	flags.Bool("auto-create-cilium-node-resource", c.AutoCreateCiliumNodeResource, "Create the node's CiliumNode and copy the Node's labels to it; disable if Cilium is installed")
}
