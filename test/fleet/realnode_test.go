// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/cilium/networkdriver/pkg/kernel"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/hostnode"
)

// parentName is the NIC of each node, and podIfName is its macvlan interface in a pod.
const parentName, podIfName = "lan0", "net1"

// realNode is a network namespace that stands for a node.
type realNode struct {
	name  string
	netns string
	// lan is the namespace at the other end of the NIC, where that is named port.
	lan string
}

// addRealNode creates a node with one NIC, on whose loopback address the API server answers.
func (c *cluster) addRealNode(name string) *realNode {
	n := &realNode{name: name, netns: hostnode.NetNS(c.tb, c.adminConfig.Host), lan: testenv.NetNS(c.tb)}
	testenv.IP(c.tb, n.netns, "link add name "+parentName+" up type veth peer name port netns "+n.lan)
	testenv.IP(c.tb, n.lan, "link set port up")
	require.NoError(c.tb, c.addNode(name))
	return n
}

// run calls the function in the node's network namespace. A program that the function starts runs there too.
func (n *realNode) run(do func() error) error {
	return kernel.OnOwnThread(func() error {
		ns, err := netns.GetFromPath(n.netns)
		if err != nil {
			return err
		}
		defer ns.Close()
		if err := netns.Set(ns); err != nil {
			return err
		}
		return do()
	})
}

// kubeconfig writes the kubeconfig of a service account with all permissions, and returns its path.
func (c *cluster) kubeconfig(user, namespace string) string {
	require.NoError(c.tb, c.create("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", fmt.Sprintf(
		`{metadata: {generateName: user-}, roleRef: {kind: ClusterRole, name: cluster-admin}, subjects: [{kind: User, name: %q}]}`,
		user)))
	data, err := c.plane.UserKubeconfig(user, "system:serviceaccounts")
	require.NoError(c.tb, err)
	config, err := clientcmd.Load(data)
	require.NoError(c.tb, err)
	config.Contexts[config.CurrentContext].Namespace = namespace
	path := filepath.Join(c.tb.TempDir(), "kubeconfig")
	require.NoError(c.tb, clientcmd.WriteToFile(*config, path))
	return path
}

// sandbox is the network namespace of a pod. One pod after another uses it.
type sandbox struct {
	node  *realNode
	path  string
	links *netlink.Handle
}

func (c *cluster) newSandbox(node *realNode) *sandbox {
	fd := testenv.HeldNetNS(c.tb)
	links, err := netlink.NewHandleAt(netns.NsHandle(fd), unix.NETLINK_ROUTE)
	require.NoError(c.tb, err)
	c.tb.Cleanup(links.Close)
	// Unlike a mount, this path also exists in the agents' mount namespaces.
	return &sandbox{node: node, path: fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd), links: links}
}

// addPrimary connects the pod to its node, as a CNI plugin does. The number is unique on the node.
func (c *cluster) addPrimary(s *sandbox, number int) {
	address := fmt.Sprintf("10.244.%d.%d", number/250, 1+number%250)
	peer := fmt.Sprint("lxc", number)
	testenv.IP(c.tb, s.node.netns, "link add name "+peer+" up type veth peer name eth0 netns "+s.path,
		"route add "+address+" dev "+peer)
	testenv.IP(c.tb, s.path, "link set eth0 up", "address add "+address+"/32 dev eth0",
		"route add 169.254.1.1 dev eth0", "route add default via 169.254.1.1")
}

// awaitAddress returns the address of the pod's interface as soon as it has one.
func (s *sandbox) awaitAddress() (netip.Addr, error) {
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		addresses, err := s.links.AddrList(nil, netlink.FAMILY_V4)
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
			return netip.Addr{}, err
		}
		for _, a := range addresses {
			if a.Label == podIfName {
				return netip.ParseAddr(a.IP.String())
			}
		}
	}
	return netip.Addr{}, errors.New("the pod has no address on " + podIfName)
}
