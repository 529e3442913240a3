// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package health

// Room is the former name of [Monitor].
//
// Deprecated: Use [Monitor].
type Room = Monitor
