// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package scheduler measures what the driver's ResourceSlices and claims cost the Kubernetes scheduler. Its test counts
// the allocator's steps, and make bench-scheduler runs the real scheduler.
package scheduler
