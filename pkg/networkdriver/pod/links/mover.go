// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

var (
	// ErrLinkGone is returned by [Mover.Attach] when the device's link is neither on the host nor in the pod's
	// namespace. A dummy link is destroyed with its namespace, for example when the runtime recreates a pod's sandbox.
	// [types.Device.Setup] then creates a new link, and Attach can be retried with the device that Setup returns. A PCI
	// device's link is in another namespace, from which [Mover.Detach] fetches it.
	ErrLinkGone = errors.New("its link is neither on the host nor in the pod's network namespace")

	// ErrLinkReplaced is returned by [Mover.Attach] when the device's link is not the requested one, because the device
	// was recreated or rebound to its driver. Checks made on the former link may not hold for the new one.
	ErrLinkReplaced = errors.New("its link was replaced, because the device was recreated or rebound")

	// ErrHostNamespace is returned when a pod's network namespace turns out to be the host's own.
	ErrHostNamespace = errors.New("is the host's own network namespace, which devices are not moved into")

	// ErrPodConflict matches an error of [Mover.Attach], through [errors.Is], if the cause is the pod or its claim
	// rather than the node: the pod already has the interface name or a route, or the kernel refuses the next hop of a
	// route. It does not match if the link could not be returned to the host afterwards.
	ErrPodConflict = routing.ErrPodConflict

	// ErrUnreachable is returned by [Mover.Detach] when a link exists but cannot be found in any namespace.
	ErrUnreachable = nic.ErrUnreachable
)

// NameTakenError reports that another link in the pod already has the requested interface name.
type NameTakenError struct{ Name string }

func (e *NameTakenError) Error() string {
	return fmt.Sprintf("interface name %q is taken in the pod's network namespace", e.Name)
}

// Is makes a NameTakenError match [ErrPodConflict].
func (e *NameTakenError) Is(target error) bool { return target == ErrPodConflict }

// Config configures a [Mover].
type Config struct {
	// HostNetNS is the path of the network namespace that links come from and return to. The default is the namespace
	// of this process.
	HostNetNS string
	// Sysfs is the mount point of a sysfs that shows HostNetNS. The default is /sys.
	Sysfs string
	// NetSysctls is a writable mount of /proc/sys/net. The default is /proc/sys/net.
	NetSysctls string
	// ClusterCIDRs and FoundRanges are the cluster's ranges, as in [routing.Config]. Each may be nil.
	ClusterCIDRs *netipx.IPSet
	FoundRanges  func() *clusterranges.List
	// RDMA moves RDMA devices along with their links. The default is [rdma.NewFollower].
	RDMA Follower
	// Renames persists pending renames. It may be nil.
	Renames RenameStore
	// Kernel has the namespaces. The default is [nic.Linux].
	Kernel nic.Kernel
}

// Mover moves links. Different devices can be moved concurrently, but the caller must serialize the calls for one
// device. A Mover keeps no pod's namespace open between calls.
type Mover struct {
	log    *slog.Logger
	cfg    Config
	router *routing.Router

	// podLocks serializes the changes that affect several interfaces of a pod. The router shares them.
	podLocks concurrency.KeyLocks[netnamespace.ID]
	// createdIn maps the identity of a link that was created in its pod to its [origin].
	createdIn sync.Map
	// deviations maps the name of a tuned device to the values that its card has not kept.
	deviations  sync.Map
	temporaries temporaries
	// mu guards renames.
	mu sync.Mutex
	// renames tracks the links that returned to the host while other links were using their names.
	renames map[nic.Identity]renameState
}

// New returns a Mover.
func New(log *slog.Logger, cfg Config) *Mover {
	if cfg.HostNetNS == "" {
		// /proc/self would refer to the main thread, which may be in a pod's namespace right now to open a socket
		// there.
		cfg.HostNetNS = nic.OwnNamespace
	}
	if cfg.Sysfs == "" {
		cfg.Sysfs = "/sys"
	}
	if cfg.NetSysctls == "" {
		cfg.NetSysctls = "/proc/sys/net"
	}
	if cfg.Kernel == nil {
		cfg.Kernel = nic.Linux{}
	}
	if cfg.RDMA == nil {
		cfg.RDMA = rdma.NewFollower()
	}
	m := &Mover{log: log, cfg: cfg, renames: map[nic.Identity]renameState{}}
	m.router = routing.New(log, &m.podLocks, routing.Config{
		ClusterCIDRs: cfg.ClusterCIDRs, FoundRanges: cfg.FoundRanges, NetSysctls: cfg.NetSysctls,
	})
	return m
}

// Logger returns the logger that the Mover was created with.
func (m *Mover) Logger() *slog.Logger { return m.log }

// HostPath returns the path of the host's network namespace.
func (m *Mover) HostPath() string { return m.cfg.HostNetNS }

// OpenHost opens the host's network namespace. The caller must close it.
func (m *Mover) OpenHost() (*nic.Place, error) {
	host, err := nic.OpenIn(m.cfg.Kernel, m.log, m.cfg.HostNetNS, m.cfg.Sysfs)
	if err != nil {
		return nil, fmt.Errorf("host: %w", err)
	}
	return host, nil
}

// openPod opens a pod's network namespace, which must not be the host's.
func (m *Mover) openPod(path string, host netnamespace.ID) (*nic.Place, error) {
	pod, err := nic.OpenIn(m.cfg.Kernel, m.log, path, "")
	if err != nil {
		return nil, err
	}
	if pod.NS.ID == host {
		pod.Close()
		return nil, fmt.Errorf("%q %w", path, ErrHostNamespace)
	}
	return pod, nil
}

// WithPod calls use with the network namespaces of the host and of a pod.
func (m *Mover) WithPod(path string, use func(host, pod *nic.Place) error) error {
	host, err := m.OpenHost()
	if err != nil {
		return err
	}
	defer host.Close()
	pod, err := m.openPod(path, host.NS.ID)
	if err != nil {
		return err
	}
	defer pod.Close()
	return use(host, pod)
}

func attachment(netnsPath string, link netlink.Link, ips []string) *types.Attachment {
	attrs := link.Attrs()
	return &types.Attachment{
		NetNS:   netnsPath,
		IfName:  attrs.Name,
		IfIndex: attrs.Index,
		MAC:     attrs.HardwareAddr.String(),
		IPs:     ips,
	}
}

// WithLink is [Mover.WithPod] for an attached interface, whose link it finds.
func (m *Mover) WithLink(a *types.Attachment, use func(host, pod *nic.Place, link netlink.Link) error) error {
	return m.WithPod(a.NetNS, func(host, pod *nic.Place) error {
		link, err := packet.Find(pod.Conn, a)
		if err != nil {
			return err
		}
		return use(host, pod, link)
	})
}
