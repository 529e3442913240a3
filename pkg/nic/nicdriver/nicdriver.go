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

// A request gets maxAttempts attempts, with a delay that starts at firstDelay and doubles. The delays add up to about
// 2.5 s. An attempt itself can block for just as long (iavf_set_mac), so retryTimeout also limits the total time.
const (
	maxAttempts  = 8
	firstDelay   = 20 * time.Millisecond
	retryTimeout = 4 * time.Second
)

// IsTransient reports whether the error means that the NIC is busy, usually with a reset.
func IsTransient(err error) bool { return errors.Is(err, unix.EBUSY) || errors.Is(err, unix.EAGAIN) }

// MayNeedVFReset reports whether a driver's refusal of a MAC address can mean that the VF must be reset first. After
// igb or ixgbe has reset its PF, for example to change the MTU, it refuses every request of a VF until that VF resets
// too. A VF whose link is down does not notice this. The errors are those of igbvf_set_mac and ixgbevf_set_mac.
func MayNeedVFReset(err error) bool {
	return errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.EPERM)
}

// Retry repeats a request to a NIC driver while its error is transient, for a few seconds at most. It returns the last
// error.
func Retry(ctx context.Context, request func() error) error {
	delay := concurrency.NewBackoff(firstDelay, firstDelay<<maxAttempts)
	start := time.Now()
	for attempt := 1; ; attempt++ {
		err := request()
		if !IsTransient(err) || attempt == maxAttempts || time.Since(start) >= retryTimeout {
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

// These are prefixes of the value in a PCI device's sysfs file "class".
const (
	ClassNetwork    = "0x02"
	ClassEthernet   = "0x0200"
	ClassInfiniBand = "0x0207"
)
