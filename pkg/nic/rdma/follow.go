// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rdma

import (
	"context"
	"fmt"
	"os"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaname"
)

// Socket manages RDMA devices in one network namespace, as [rtlink.RDMA] does.
type Socket interface {
	Find(name string) (*netlink.RdmaLink, error)
	Move(device *netlink.RdmaLink, to *netnamespace.Namespace) error
	MakeSoft(name, ifName string) error
	RemoveSoft(name string) error
	Close()
}

// Follower moves RDMA devices along with their interfaces.
type Follower struct {
	dial func(*netnamespace.Namespace) (Socket, error)
}

// NewFollower returns a Follower for the node's kernel.
func NewFollower() *Follower {
	return NewFollowerOn(func(ns *netnamespace.Namespace) (Socket, error) { return rtlink.DialRDMA(ns) })
}

// NewFollowerOn returns a Follower that opens its sockets with dial, for example on a model of the kernel.
func NewFollowerOn(dial func(*netnamespace.Namespace) (Socket, error)) *Follower {
	return &Follower{dial}
}

// Leave must be called before the device's interface leaves the given namespace. It removes a Soft-RoCE device, which
// the kernel would otherwise remove at an unpredictable time after the move.
func (f *Follower) Leave(d IBDevice, host *netnamespace.Namespace) error {
	if !d.Soft {
		return nil
	}
	return f.in(host, func(s Socket) error {
		if found, err := s.Find(d.Name); found == nil || err != nil {
			return err
		}
		return s.RemoveSoft(d.Name)
	})
}

// Enter makes the device available in a pod's namespace. It is idempotent.
//
// For a NIC's device, call Enter before the interface moves, because the move recreates an IPoIB interface. For
// Soft-RoCE, call it after the interface has moved under the name ifName. The kernel creates a Soft-RoCE device in the
// initial namespace, so in exclusive mode it must then move like any other.
func (f *Follower) Enter(d IBDevice, host, pod *netnamespace.Namespace, ifName string) error {
	return f.in(pod, func(inPod Socket) error {
		if found, err := inPod.Find(d.Name); found != nil || err != nil {
			return err // in shared mode, every namespace sees the device
		}
		return f.in(host, func(onHost Socket) error {
			found, err := onHost.Find(d.Name)
			if d.Soft && found == nil && err == nil {
				if err := inPod.MakeSoft(d.Name, ifName); err != nil {
					return err
				}
				if visible, err := inPod.Find(d.Name); visible != nil || err != nil {
					return err
				}
				found, err = onHost.Find(d.Name)
			}
			switch {
			case err != nil:
				return err
			case found == nil:
				return fmt.Errorf("RDMA device %s is not in the host's network namespace", d.Name)
			}
			return onHost.Move(found, pod)
		})
	})
}

// Return makes the device available on the host, after its interface has returned there under the name ifName. pod is
// the pod's network namespace, or nil if its path is gone. Return is idempotent. It is not an error if the device no
// longer exists, as after the NIC's RDMA driver was unloaded.
func (f *Follower) Return(d IBDevice, host, pod *netnamespace.Namespace, ifName string) error {
	return f.in(host, func(onHost Socket) error {
		found, err := onHost.Find(d.Name)
		switch {
		case err != nil:
			return err
		case found != nil:
			return f.replaceNamesake(onHost, found, host, pod)
		case d.Soft:
			return onHost.MakeSoft(d.Name, ifName)
		}
		if pod != nil {
			if found, err := f.takeFrom(pod, d, host); found || err != nil {
				return err
			}
		}
		// A process may still hold the pod's namespace. If none does, the kernel returns the device by itself.
		for ns, err := range netnamespace.Reachable(context.Background(), host.ID) {
			if err != nil {
				continue
			}
			if found, err := f.takeFrom(ns, d, host); found {
				return err
			}
		}
		return nil
	})
}

// replaceNamesake returns the pod's device if the host's device of the same name is another one. The pod's device had
// the name first, and keeps it.
func (f *Follower) replaceNamesake(onHost Socket, found *netlink.RdmaLink, host, pod *netnamespace.Namespace) error {
	renamer, ok := onHost.(rdmaname.Socket)
	if !ok || pod == nil {
		return nil
	}
	return f.in(pod, func(inPod Socket) error {
		own, err := inPod.Find(found.Attrs.Name)
		if own == nil || err != nil || own.Attrs.Index == found.Attrs.Index {
			return err
		}
		if err := rdmaname.Vacate(renamer, found.Attrs.Name); err != nil {
			return err
		}
		return inPod.Move(own, host)
	})
}

// takeFrom moves the device to the host if it is in the namespace.
func (f *Follower) takeFrom(ns *netnamespace.Namespace, d IBDevice, host *netnamespace.Namespace,
) (found bool, err error) {
	err = f.in(ns, func(s Socket) error {
		device, err := s.Find(d.Name)
		found = device != nil
		if !found || err != nil {
			return err
		}
		return s.Move(device, host)
	})
	return found, err
}

func (f *Follower) in(ns *netnamespace.Namespace, do func(Socket) error) error {
	s, err := f.dial(ns)
	if err != nil {
		return err
	}
	defer s.Close()
	return do(s)
}

// Mode returns [ModeShared] if the node's network namespaces share RDMA devices, and [ModeExclusive] if they do not. It
// returns "" if the kernel's RDMA support is not loaded.
func Mode() (string, error) {
	// A netlink query would load the RDMA module, so check sysfs first. A container's sysfs shows the class too.
	if _, err := os.Stat("/sys/class/infiniband"); err != nil {
		return "", nil
	}
	own, err := netnamespace.Open("/proc/thread-self/ns/net")
	if err != nil {
		return "", err
	}
	defer own.Close()
	k, err := rtlink.DialRDMA(own)
	if err != nil {
		return "", err
	}
	defer k.Close()
	if exclusive, err := k.Exclusive(); !exclusive || err != nil {
		return ModeShared, err
	}
	return ModeExclusive, nil
}
