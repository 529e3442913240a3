// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package devicemap tests the operator's device map in a real browser.
package devicemap
