// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package nicdriver holds what the agent must know about the behavior of the kernel's NIC drivers.
package nicdriver

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

// Timeout is how long a request waits for a busy NIC. The longest known reset is that of an X710's VF after a change of
// trust, which takes about 10 seconds (iavf_reset_task).
const Timeout = 15 * time.Second

const (
	// The delay between two attempts doubles from firstDelay to maxDelay.
	firstDelay, maxDelay = 20 * time.Millisecond, 320 * time.Millisecond
	// slowAnswer is far longer than a driver needs to say that it is busy.
	slowAnswer = time.Second
)

// IsTransient reports whether the error means that the NIC is busy, usually with a reset.
func IsTransient(err error) bool { return errors.Is(err, unix.EBUSY) || errors.Is(err, unix.EAGAIN) }

// MayNeedVFReset reports whether a driver's refusal of a MAC address can mean that the VF must be reset first. After
// igb or ixgbe has reset its PF, for example to change the MTU, it refuses every request of a VF until that VF resets
// too. A VF whose link is down does not notice this. The errors are those of igbvf_set_mac and ixgbevf_set_mac.
func MayNeedVFReset(err error) bool {
	return errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.EPERM)
}

// IsPending reports whether a request that was sent at the given time may still take effect although it has failed.
// iavf waits seconds for its PF while it holds the kernel's lock for all interfaces, and then gives up only the wait
// (iavf_set_mac, iavf_wait_for_reset). Another attempt would stall the node again, so the caller watches the NIC
// instead.
func IsPending(err error, sent time.Time) bool {
	return IsTransient(err) && time.Since(sent) >= slowAnswer
}

// Retry repeats a request to a NIC driver while its error is transient, for [Timeout] at most. It returns the last
// error.
func Retry(ctx context.Context, request func() error) error {
	delay := concurrency.NewBackoff(firstDelay, maxDelay)
	start := time.Now()
	for {
		err := request()
		if !IsTransient(err) || time.Since(start) >= Timeout {
			return err
		}
		if waitErr := delay.Wait(ctx); waitErr != nil {
			return errors.Join(err, waitErr)
		}
	}
}

// MirrorsVFAddress reports whether a PF driver copies the MAC address that a VF chooses into its VF table. With other
// drivers, the table holds only what was set on the PF. The kernel does not report who set an entry's address, so the
// drivers are listed by name. A driver that is missing from the list is still safe: its VF table entries are then
// restored as fixed addresses.
func MirrorsVFAddress(pfDriver string) bool {
	switch pfDriver {
	case "igb", // igb_set_vf_mac_addr
		"ixgbe",   // ixgbe_set_vf_mac_addr
		"i40e",    // i40e_update_vf_mac_addr
		"ice",     // ice_vfhw_mac_add
		"bnxt_en": // bnxt_vf_configure_mac
		return true
	}
	return false
}

// ResetsVFs reports whether a PF driver resets a VF for a new VLAN, MAC address or trust (ice_reset_vf,
// i40e_vc_reset_vf).
func ResetsVFs(pfDriver string) bool { return pfDriver == "ice" || pfDriver == "i40e" }

// IgnoresSameVFAddress reports whether a PF driver ignores a request to set the MAC address that its VF table shows,
// even if that is only a copy (ice_set_vf_mac).
func IgnoresSameVFAddress(pfDriver string) bool { return pfDriver == "ice" }

// IgnoresSameVFTag reports whether a PF driver ignores a request that changes only the protocol of a VF's VLAN
// (bnxt_set_vf_vlan).
func IgnoresSameVFTag(pfDriver string) bool { return pfDriver == "bnxt_en" }

// These are prefixes of the value in a PCI device's sysfs file "class".
const (
	ClassNetwork    = "0x02"
	ClassEthernet   = "0x0200"
	ClassInfiniBand = "0x0207"
)
