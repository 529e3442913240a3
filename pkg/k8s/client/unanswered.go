// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package client

import (
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// unanswered wraps the error of a read that the API server did not answer.
type unanswered struct{ error }

func (e unanswered) Unwrap() error { return e.error }

// Unanswered marks the error of a failed read, so that callers draw no conclusion about the object from the error. It
// returns nil and NotFound errors unchanged, because both are answers.
func Unanswered(err error) error {
	if err == nil || apierrors.IsNotFound(err) {
		return err
	}
	return unanswered{err}
}

// IsUnanswered reports whether err is, or wraps, an error marked by [Unanswered].
func IsUnanswered(err error) bool {
	var e unanswered
	return errors.As(err, &e)
}
