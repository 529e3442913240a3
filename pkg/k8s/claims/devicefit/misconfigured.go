// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicefit

import (
	"errors"

	"github.com/cilium/networkdriver/pkg/problem"
)

// Misconfigured is the reason of a [Misconfiguration].
const Misconfigured problem.Reason = "Misconfigured"

type misconfiguration struct{ error }

func (m misconfiguration) Unwrap() error        { return m.error }
func (misconfiguration) Reason() problem.Reason { return Misconfigured }

// Misconfiguration marks the error of a network or a pool that does not suit a device. Only an administrator can
// correct that, so it is no tenant's mistake. Any tenant can bring it about with a pod, so it must raise no alert.
func Misconfiguration(err error) error { return misconfiguration{err} }

// IsMisconfiguration reports whether [Misconfiguration] has marked the error.
func IsMisconfiguration(err error) bool {
	_, isMarked := errors.AsType[misconfiguration](err)
	return isMarked
}
