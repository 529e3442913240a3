// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package devicemap tests the operator's device map in a real browser.
package devicemap
