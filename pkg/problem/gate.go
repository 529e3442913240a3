// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package problem

import "errors"

// GateCode is the exit code with which the gate hook refuses a container. crun discards a hook's standard error, and the
// agent may be down, so only the code is certain to reach the pod's status. A code never changes its meaning, because the
// hook and kubectl ndev can have different versions.
type GateCode int

const (
	// GateUnknown is any other failure.
	GateUnknown GateCode = 1
	// GateNotAttached means that the claim's devices are in no sandbox.
	GateNotAttached GateCode = 10
	// GateOtherSandbox means that they are in another pod, or in a previous sandbox of this pod.
	GateOtherSandbox GateCode = 11
	// GateDeviceLost means that a device was recreated or has left the pod.
	GateDeviceLost GateCode = 12
	// GateOtherDeviceFiles means that the container has the device files from before the attach.
	GateOtherDeviceFiles GateCode = 13
)

type gateRefusal struct {
	error
	code GateCode
}

func (r gateRefusal) Unwrap() error { return r.error }

// Wrap attaches the code to an error, whose message stays the same.
func (c GateCode) Wrap(err error) error { return gateRefusal{err, c} }

// GateCodeOf returns the code of an error.
func GateCodeOf(err error) GateCode {
	if r, ok := errors.AsType[gateRefusal](err); ok {
		return r.code
	}
	return GateUnknown
}
