// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package client

import (
	"errors"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// IsPatchTestFailed reports whether a JSON patch could not be applied to the object, usually because a test operation
// failed. The API server uses the same status code for a patch with an invalid result, but only that error names
// fields.
func IsPatchTestFailed(err error) bool {
	var status apierrors.APIStatus
	if !apierrors.IsInvalid(err) || !errors.As(err, &status) {
		return false
	}
	details := status.Status().Details
	return details == nil || !slices.ContainsFunc(details.Causes, func(cause metav1.StatusCause) bool { return cause.Field != "" })
}
