// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/mod/semver"
)

// Environment variables with the options of nodes.
const (
	CDIEnv    = "NETWORKDRIVER_LAB_CDI"
	PFsEnv    = "NETWORKDRIVER_LAB_PFS"
	CPUsEnv   = "NETWORKDRIVER_LAB_CPUS"
	VirtioEnv = "NETWORKDRIVER_LAB_VIRTIO"

	ServersEnv           = "NETWORKDRIVER_LAB_SERVERS"
	KubeProxyEnv         = "NETWORKDRIVER_LAB_KUBE_PROXY"
	PrimaryNetworkEnv    = "NETWORKDRIVER_LAB_PRIMARY_NETWORK"
	SecondPCIeRootEnv    = "NETWORKDRIVER_LAB_SECOND_PCIE_ROOT"
	DefaultNRITimeoutEnv = "NETWORKDRIVER_LAB_DEFAULT_NRI_TIMEOUT"
)

// Limits of a node's hardware. More PFs are untested.
const (
	maxPFs  = 2
	maxCPUs = 8
)

// NodeOptions apply to all nodes of a lab. A zero field takes the value of its environment variable, or else the
// default.
type NodeOptions struct {
	// Namespaces makes each node a set of namespaces of this machine's kernel instead of an emulated machine. Such a
	// node runs at native speed. Its NICs are veths, and a model replaces kubelet and containerd.
	Namespaces bool

	// Servers makes each emulated node an ordinary server, with systemd, its cgroup driver and udev. Nodes with an odd
	// number have netplan with systemd-networkd, and the others NetworkManager and firewalld. In the environment, any
	// value means true.
	Servers bool

	// CDI is "on" or "off" to enable or disable the Container Device Interface in containerd. If it is empty,
	// containerd's default applies: off in 1.7, and on in later versions. 2.4 cannot disable it.
	CDI string

	// KubeProxy is the mode of kube-proxy, [IPTables] or [NFTables]. If it is empty, nodes run neither kube-proxy nor
	// the portmap plugin, which are slow in emulation.
	KubeProxy string

	// PrimaryNetwork is the network of the pods' eth0: [Routed], the default, [Overlay] or [Cilium].
	PrimaryNetwork string

	// CiliumValues are Helm values for Cilium's chart, in YAML. They override the lab's own.
	CiliumValues string

	// PFs is how many SR-IOV NICs a node has, 1 or 2. By default 1.
	PFs int

	// SecondPCIeRoot puts the second PF below its own PCIe root, pci0000:80. In the environment, any value means true.
	SecondPCIeRoot bool

	// Virtio adds a virtio NIC on the PFs' switch to each node. In the environment, any value means true.
	Virtio bool

	// CPUs is the number of CPUs of a node, up to 8. The default is 2 with KVM and 1 in emulation. With more emulated
	// CPUs, QEMU occasionally loses a timer, or aborts when a PCI device's memory is mapped while another CPU runs.
	CPUs int

	// DefaultNRITimeout leaves containerd's timeout for NRI plugins at its default of
	// 2 seconds, as users have it. Otherwise the timeout is 8 seconds, because emulated
	// nodes are slow. In the environment, any value means true.
	DefaultNRITimeout bool
}

// withDefaults fills the zero fields from the environment. PFs is always set afterwards, but CPUs may stay zero for the
// default.
func (o NodeOptions) withDefaults(containerd string) (NodeOptions, error) {
	o.CDI = cmp.Or(o.CDI, os.Getenv(CDIEnv))
	o.SecondPCIeRoot = o.SecondPCIeRoot || os.Getenv(SecondPCIeRootEnv) != ""
	o.KubeProxy = cmp.Or(o.KubeProxy, os.Getenv(KubeProxyEnv))
	o.PrimaryNetwork = cmp.Or(o.PrimaryNetwork, os.Getenv(PrimaryNetworkEnv))
	o.Servers = o.Servers || os.Getenv(ServersEnv) != ""
	o.Virtio = o.Virtio || os.Getenv(VirtioEnv) != ""
	o.DefaultNRITimeout = o.DefaultNRITimeout || os.Getenv(DefaultNRITimeoutEnv) != ""
	var err error
	o.PFs, err = numberOf(o.PFs, PFsEnv, 1)
	if err != nil {
		return o, err
	}
	o.CPUs, err = numberOf(o.CPUs, CPUsEnv, 0)
	if err != nil {
		return o, err
	}
	switch {
	case o.Servers && (o.Namespaces || strings.HasPrefix(containerd, "1.")):
		return o, errors.New("servers need emulated nodes with containerd 2")
	case o.CDI != "" && o.CDI != "on" && o.CDI != "off":
		return o, fmt.Errorf("CDI %q: want on or off", o.CDI)
	case o.CDI == "off" && !cdiHasSwitch(containerd):
		return o, fmt.Errorf("CDI off: containerd %s always has it on; 2.1 and older can have it off", containerd)
	case o.KubeProxy != "" && o.KubeProxy != IPTables && o.KubeProxy != NFTables:
		return o, fmt.Errorf("kube-proxy mode %q: want %s or %s", o.KubeProxy, IPTables, NFTables)
	case !slices.Contains([]string{"", Routed, Overlay, Cilium}, o.PrimaryNetwork):
		return o, fmt.Errorf("primary network %q: want %s, %s or %s", o.PrimaryNetwork, Routed, Overlay, Cilium)
	case o.Servers && o.PrimaryNetwork == Cilium:
		return o, errors.New("servers cannot have Cilium, because each of them needs its own disk")
	case o.PFs < 1 || o.PFs > maxPFs:
		return o, fmt.Errorf("%d PFs of a node: want 1 to %d", o.PFs, maxPFs)
	case o.CPUs < 0 || o.CPUs > maxCPUs:
		return o, fmt.Errorf("%d CPUs per node: want 1 to %d", o.CPUs, maxCPUs)
	}
	return o, nil
}

// numberOf returns the value, or if it is zero that of the environment
// variable, or else the default.
func numberOf(value int, env string, defaultValue int) (int, error) {
	text := os.Getenv(env)
	if value != 0 || text == "" {
		return cmp.Or(value, defaultValue), nil
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0, fmt.Errorf("$%s is %q: want a number", env, text)
	}
	return n, nil
}

// HasCDI reports whether the nodes' containerd resolves CDI devices, which is the default since 2.0.
func (l *Lab) HasCDI() bool {
	return l.nodeOptions.CDI == "on" || l.nodeOptions.CDI == "" && semver.Major("v"+l.arts.Node.Containerd) != "v1"
}

// HasNamespaceNodes reports whether the lab was started with [NodeOptions.Namespaces].
func (l *Lab) HasNamespaceNodes() bool { return l.nodeOptions.Namespaces }

// UseDefaultNRITimeout changes [NodeOptions.DefaultNRITimeout] for one emulated node, and restarts its containerd.
func (n *Node) UseDefaultNRITimeout(ctx context.Context, use bool) error {
	options := n.lab.nodeOptions
	options.DefaultNRITimeout = use
	return n.configureContainerd(ctx, containerdConfig(n.lab.arts.Node.Containerd, options))
}

// cdiHasSwitch reports whether this containerd can disable CDI. 2.1 can and 2.4 cannot. No version in between is
// pinned.
func cdiHasSwitch(containerd string) bool { return semver.Compare("v"+containerd, "v2.2.0-0") < 0 }

// containerdConfig returns containerd's configuration. It enables NRI, which is off by default in 1.7.
func containerdConfig(version string, o NodeOptions) string {
	enableCDI := ""
	if o.CDI != "" && cdiHasSwitch(version) {
		enableCDI = fmt.Sprintf("\n  enable_cdi = %t", o.CDI == "on")
	}
	common := containerdCommon
	if !o.DefaultNRITimeout {
		common += "  plugin_request_timeout = '8s'\n"
	}
	if o.Servers {
		common += containerdSystemd
	}
	switch {
	case strings.HasPrefix(version, "1."):
		return fmt.Sprintf(common, 2) + `[plugins.'io.containerd.grpc.v1.cri']
  sandbox_image = '` + pauseImage + "'" + enableCDI + "\n"
	case cdiHasSwitch(version):
		return fmt.Sprintf(common, 3) + containerdPinned + "[plugins.'io.containerd.cri.v1.runtime']" + enableCDI + "\n"
	default:
		return fmt.Sprintf(common, 4) + containerdPinned + `[plugins.'io.containerd.nri.v1.nri'.default_validator]
  enable = true
# Each second by default, for every container, which keeps an emulated node busy.
[plugins.'io.containerd.cri.v1.runtime']
  stats_collect_period = '1h'
`
	}
}

const containerdCommon = `version = %d
root = '/var/lib/containerd'
state = '/run/containerd'
[plugins.'io.containerd.nri.v1.nri']
  disable = false
`

const containerdPinned = `[plugins.'io.containerd.cri.v1.images'.pinned_images]
  sandbox = '` + pauseImage + `'
`
