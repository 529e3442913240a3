// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package nri connects the driver to the container runtime through the Node Resource Interface. Its hooks attach a
// pod's devices when its sandbox starts, detach them when it stops, and refuse a container whose pod lacks a device.
// The connection is reestablished when the runtime restarts.
//
// A runtime drops a plugin that answers late, so no hook waits long for the kernel. Slow work continues in the
// background. A sandbox then starts without its devices, and its containers wait for them in the gate hook.
// A container that cannot wait there is refused, and kubelet retries it.
package nri
