// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package client

import (
	"fmt"

	"k8s.io/apimachinery/pkg/util/version"
)

// Prompt is the former name of [PriorityClient].
//
// Deprecated: Use [PriorityClient].
type Prompt = PriorityClient

// TooOldError reported that the cluster's Kubernetes version is older than required.
//
// Deprecated: [WaitForVersion] returns a plain error instead.
type TooOldError struct {
	Found, Needed *version.Version
}

func (e *TooOldError) Error() string {
	return fmt.Sprintf("Kubernetes %s is too old: at least %d.%d is needed", e.Found, e.Needed.Major(), e.Needed.Minor())
}
