// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package confidential attaches a detail for administrators to an error. Kubelet copies the agent's errors into the
// events of a pod, so their text must not name another tenant's namespace, network, claim or pod.
package confidential

import "errors"

type detailed struct {
	error
	detail string
}

func (e detailed) Unwrap() error { return e.error }

// With returns an error with the text of err, and a detail that only [Detail] returns.
func With(err error, detail string) error { return detailed{err, detail} }

// Detail returns the detail of an error or of one that it wraps, or "".
func Detail(err error) string {
	e, _ := errors.AsType[detailed](err)
	return e.detail
}
