// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package consumers forwards to internal/agent/admission/consumers.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package consumers

import "github.com/cilium/networkdriver/internal/agent/admission/consumers"

type Guard = consumers.Guard
