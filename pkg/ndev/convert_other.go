// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

//go:build !linux

package ndev

import (
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/pkg/multus/convert"
)

// newPodChecker returns nil, because the agent's checks build only on Linux.
func newPodChecker([]runtime.Object) convert.PodChecker { return nil }
