// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing

import (
	"errors"

	"golang.org/x/sys/unix"
)

// ErrPodConflict matches an error, through [errors.Is], if the cause is the pod or its claim rather than the node. For
// example, the pod already has a route, or the kernel refuses the next hop of a route.
var ErrPodConflict = errors.New("the device's configuration conflicts with the pod's network")

// PodConflict makes an error match [ErrPodConflict] without changing its message.
func PodConflict(err error) error { return podConflict{err} }

type podConflict struct{ error }

func (e podConflict) Unwrap() []error { return []error{e.error, ErrPodConflict} }

// isUnreachableGateway reports whether the kernel refused a route because of its next hop. IPv4 reports ENETUNREACH and
// IPv6 reports EHOSTUNREACH. EINVAL means that the address cannot be a next hop, such as a broadcast address.
func isUnreachableGateway(err error) bool {
	return errors.Is(err, unix.ENETUNREACH) || errors.Is(err, unix.EHOSTUNREACH) || errors.Is(err, unix.EINVAL)
}
