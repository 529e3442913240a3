// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"fmt"
	"path/filepath"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/cilium/networkdriver/test/lab/internal/guest"
)

// The primary networks, which connect the pods' eth0.
const (
	// Routed gives each pod a veth pair, and drops what a pod sends from a foreign address, as Calico and Cilium do.
	Routed = "routed"
	// Overlay has a bridge on each node, VXLAN between the nodes, and masquerading, as flannel does.
	Overlay = "overlay"
	// Cilium is the real Cilium, with a tunnel. It replaces kube-proxy unless the nodes run that. Namespace nodes
	// with Cilium also have IPv6.
	Cilium = "cilium"
)

// The modes of kube-proxy.
const (
	IPTables = "iptables"
	NFTables = "nftables"
)

// PodBridge is the bridge of [Overlay]. The CNI plugin creates it for a node's first pod.
const PodBridge = "cni0"

const clusterCIDR = "10.244.0.0/16"

const routedPlugin = `{"type": "ptp", "ipam": {
  "type": "host-local", "ranges": [[{"subnet": "%s"}]], "routes": [{"dst": "0.0.0.0/0"}]}}`

const overlayPlugin = `{"type": "bridge", "bridge": "` + PodBridge + `",
  "isDefaultGateway": true, "hairpinMode": true, "mtu": 1450, "ipam": {
  "type": "host-local", "ranges": [[{"subnet": "%s"}]], "routes": [{"dst": "` + clusterCIDR + `"}]}}`

const routedScript = `nft -f - <<'END'
table ip primary {
  chain sources {
    type filter hook prerouting priority raw
    iifname "veth*" fib saddr . iif oif missing drop
  }
}
END`

// overlayScript takes the node's number. It knows nine nodes from the start, so nodes can join later.
const overlayScript = `own=%d
modprobe br_netfilter
{
  echo link add overlay address 02:00:00:00:00:0$own mtu 1450 up type vxlan id 1 dstport 8472 local 10.88.0.1$own
  echo address add 10.244.$own.0/32 dev overlay
  for n in $(seq 9 | grep -vx $own); do
    echo neighbor add 10.244.$n.0 lladdr 02:00:00:00:00:0$n dev overlay
    echo route add 10.244.$n.0/24 via 10.244.$n.0 dev overlay onlink
  done
} | ip -batch -
for n in $(seq 9 | grep -vx $own); do echo fdb add 02:00:00:00:00:0$n dev overlay dst 10.88.0.1$n; done | bridge -batch -
nft -f - <<'END'
table ip primary {
  chain outside {
    type nat hook postrouting priority srcnat
    ip saddr ` + clusterCIDR + ` ip daddr != { ` + clusterCIDR + `, 224.0.0.0/4 } masquerade
  }
}
END`

func (n *Node) cniConfig() string {
	plugins := fmt.Sprintf(routedPlugin, n.podCIDR())
	if n.lab.nodeOptions.PrimaryNetwork == Overlay {
		plugins = fmt.Sprintf(overlayPlugin, n.podCIDR())
	}
	if n.lab.nodeOptions.KubeProxy != "" {
		plugins += `, {"type": "portmap", "capabilities": {"portMappings": true}}`
	}
	return `{"cniVersion": "1.0.0", "name": "pod", "plugins": [` + plugins + "]}\n"
}

func (n *Node) primaryNetworkScript() string {
	switch n.lab.nodeOptions.PrimaryNetwork {
	case Overlay:
		return fmt.Sprintf(overlayScript, n.index)
	case Cilium:
		return ciliumScript + n.ipv6Script()
	default:
		return routedScript
	}
}

// shareKubeProxy builds kube-proxy for the nodes, if they run it. It is not on their disk, so that other labs need not
// compile it.
func (l *Lab) shareKubeProxy(ctx context.Context, opts BuildOptions) error {
	if l.nodeOptions.KubeProxy == "" {
		return nil
	}
	b, err := newBuilder(opts)
	if err != nil {
		return err
	}
	c := b.kube()
	c.packages = []string{kubeProxyPackage}
	c.links = nil
	c.env = []string{"GOARCH=" + b.opts.Arch}
	dir, err := b.build(ctx, c)
	if err != nil {
		return err
	}
	return run(ctx, dir, nil, "cp", "kube-proxy", l.ShareDir())
}

func (n *Node) kubeProxyDaemons() []guest.Daemon {
	if n.lab.nodeOptions.KubeProxy == "" {
		return nil
	}
	// kube-proxy loads no module, and exits when its Node gets an address.
	const supervise = `modprobe -a nf_conntrack nf_conntrack_netlink; while :; do "$0" "$@"; sleep 1; done`
	return []guest.Daemon{{Name: "kube-proxy", Env: lazyGC, Args: []string{
		"/bin/sh", "-c", supervise,
		filepath.Join(ShareDir, "kube-proxy"), "--kubeconfig=" + AdminKubeconfig, "--hostname-override=" + n.Name(),
		"--proxy-mode=" + n.lab.nodeOptions.KubeProxy, "--cluster-cidr=" + n.lab.inEachFamily(clusterCIDR),
		"--conntrack-max-per-core=0", "--bind-address=" + n.Address(),
	}}}
}

// assignPodCIDR gives the Node the range of its CNI configuration, as the controller manager of kubeadm would. Cilium
// ignores that range.
func (n *Node) assignPodCIDR(ctx context.Context, client kubernetes.Interface) error {
	patch := fmt.Appendf(nil, `{"spec": {"podCIDR": %[1]q, "podCIDRs": [%[1]q]}}`, n.podCIDR())
	_, err := client.CoreV1().Nodes().Patch(ctx, n.Name(), types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		return fmt.Errorf("assign the pod range of %s: %w", n.Name(), err)
	}
	return nil
}
