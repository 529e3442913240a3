// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package health

// The supervisor's tests are in another package, because package nodestatus depends on this one.

const MinRestartDelay, StableAfter, HopelessAfter = minRestartDelay, stableAfter, hopelessAfter

var ErrExited = errExited
