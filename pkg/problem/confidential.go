// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package problem

import "errors"

type detailed struct {
	error
	detail string
}

func (e detailed) Unwrap() error { return e.error }

// WithConfidential adds a detail for administrators to err, which only [Confidential] returns. Kubelet copies an error's
// text into the events of a pod, so that text must not name another tenant's namespace, network, claim or pod.
func WithConfidential(err error, detail string) error { return detailed{err, detail} }

// Confidential returns the detail of an error or of one that it wraps, or "".
func Confidential(err error) string {
	e, _ := errors.AsType[detailed](err)
	return e.detail
}
