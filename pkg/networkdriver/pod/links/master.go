// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Bonds and VRFs are masters: virtual links in a pod that several devices join. The first device to arrive creates the
// master, and the last one to leave deletes it. A master needs no journal entry, because the kernel deletes it with its
// namespace.

// joinMaster makes the link a port of the master that has the same name as the parameter want. It creates that master
// if the pod has no such link. module is the kernel module that provides the master's link type. joinMaster is
// idempotent and returns the master.
func (m *Mover) joinMaster(pod *nic.Place, link, want netlink.Link, module string) (netlink.Link, error) {
	defer m.lockMasters(pod)()
	name := want.Attrs().Name
	master, err := pod.ByName(name)
	if err == nil && master == nil {
		if err = pod.AddLink(want); err == nil {
			master, err = pod.ByName(name)
		}
	}
	switch {
	case errors.Is(err, unix.EOPNOTSUPP):
		return nil, routing.PodConflict(problem.Errorf("create %s %s: %w", want.Type(), name, err).
			Fix("install the kernel module %s on the node", module))
	case err != nil:
		return nil, fmt.Errorf("create %s %s: %w", want.Type(), name, err)
	case master == nil || master.Type() != want.Type():
		return nil, problem.InterfaceNameTaken.Wrap(&NameTakenError{Name: name})
	case link.Attrs().MasterIndex == master.Attrs().Index:
		return master, nil
	}
	if err := addPort(pod, link.Attrs().Index, master.Attrs().Index); err != nil {
		return nil, fmt.Errorf("add interface %s to %s %s: %w", link.Attrs().Name, want.Type(), name, err)
	}
	return master, nil
}

// porter adds links to masters.
type porter interface {
	Change(index int, change rtlink.Change) error
	SetMaster(index, master int) error
}

// addPort adds a link to a master. A bond accepts only a link that is down, and then opens it. iavf refuses that during
// the reset that follows a change of VLAN.
func addPort(pod porter, index, master int) error {
	return nicdriver.Retry(context.Background(), func() error {
		if err := pod.Change(index, rtlink.Change{Mask: unix.IFF_UP}); err != nil {
			return err
		}
		return pod.SetMaster(index, master)
	})
}

func (m *Mover) lockMasters(pod *nic.Place) (unlock func()) {
	unlock, _ = m.podLocks.Lock(context.Background(), pod.NS.ID) // fails only if the context ends
	return unlock
}

// removeUnusedMaster deletes the master of that kind and name, unless it still has a port. The name may be empty.
func (m *Mover) removeUnusedMaster(pod *nic.Place, kind, name string) error {
	if name == "" {
		return nil
	}
	defer m.lockMasters(pod)()
	master, err := pod.ByName(name)
	if err != nil || master == nil || master.Type() != kind {
		return err
	}
	index := master.Attrs().Index
	links, err := pod.List()
	if err != nil || slices.ContainsFunc(links, func(l netlink.Link) bool { return l.Attrs().MasterIndex == index }) {
		return err
	}
	if err := pod.Delete(index); err != nil {
		return fmt.Errorf("delete %s %s: %w", kind, name, err)
	}
	return nil
}
