// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package podtest has the network namespaces, devices and configurations that the tests of packages links, routing and
// drift share. It imports none of those, so their internal tests can use it. A namespace needs root.
package podtest
