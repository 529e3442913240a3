// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// applyLinkSettings applies a network's settings other than sysctls to a link in the pod. The device's release restores
// them, as it restores whatever the pod has changed.
func (m *Mover) applyLinkSettings(pod *nic.Place, link netlink.Link, s types.LinkSettings) error {
	attrs := link.Attrs()
	var flags uint32
	if s.AllMulticast {
		flags |= unix.IFF_ALLMULTI
	}
	if s.Promiscuous {
		flags |= unix.IFF_PROMISC
	}
	if flags != 0 {
		if err := pod.Change(attrs.Index, rtlink.Change{Flags: flags, Mask: flags}); err != nil {
			return fmt.Errorf("set allMulticast or promiscuous on interface %s: %w", attrs.Name, err)
		}
	}
	if err := setSizes(pod, attrs.Index, rtlink.Sizes(s.Sizes)); err != nil {
		return routing.PodConflict(
			problem.Errorf("set the network's GSO and GRO sizes on interface %s: %w", attrs.Name, err).
				Fix("lower them, or remove those that the NIC or the kernel does not support"))
	}
	if err := setFeatures(pod, attrs.Name, s.Features); err != nil {
		return routing.PodConflict(
			fmt.Errorf("set the network's interface.features on interface %s: %w", attrs.Name, err))
	}
	if s.VRF.Name == "" {
		return nil
	}
	return m.joinVRF(pod, link, s.VRF)
}

// setSizes sets the link's GSO and GRO limits. It reads them back, because older kernels silently ignore some limits.
func setSizes(pod *nic.Place, index int, sizes rtlink.Sizes) error {
	if sizes == (rtlink.Sizes{}) {
		return nil
	}
	if err := pod.Change(index, rtlink.Change{Sizes: sizes}); err != nil {
		return err
	}
	link, err := pod.ByIndex(index)
	if err == nil && link != nil && sizes.Differ(nic.Read(link).Sizes) {
		err = errors.New("the kernel ignored one of them")
	}
	return err
}

// blameParameters marks the kernel's refusal of a claim's mac or mtu as a conflict of the pod, so that a claim cannot
// make its node Degraded.
func blameParameters(err error, config types.DeviceConfig) error {
	switch {
	case errors.Is(err, ErrPodConflict):
		return err
	case config.MAC != "" && errors.Is(err, unix.EADDRINUSE):
		return routing.PodConflict(problem.Refusal(
			problem.Errorf("mac: %s is in use on the parent NIC: %w", config.MAC, err).
				Fix("choose another address")))
	case config.MAC != "" && refusesMAC(err):
		return routing.PodConflict(problem.Errorf("mac: the NIC's driver refuses %s: %w", config.MAC, err).
			Fix("use another kind of device"))
	case config.PodMTU != 0 && isAny(err, unix.EINVAL, unix.ERANGE):
		return routing.PodConflict(problem.Errorf("mtu: the NIC's driver refuses %d: %w", config.PodMTU, err).
			Fix("lower the MTU or, for a VF, ask an administrator to raise that of its PF"))
	}
	return err
}

// refusesMAC reports whether the kernel's error can be the refusal of a MAC address.
func refusesMAC(err error) bool {
	return isAny(err, unix.EADDRINUSE, unix.EADDRNOTAVAIL, unix.EOPNOTSUPP, unix.EPERM, unix.EACCES, nic.ErrMACNotTaken)
}

func isAny(err error, errnos ...error) bool {
	return slices.ContainsFunc(errnos, func(errno error) bool { return errors.Is(err, errno) })
}
