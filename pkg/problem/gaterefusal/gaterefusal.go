// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package gaterefusal defines the exit codes of the gate hook. crun discards a hook's standard error, and the agent may
// be down, so only the code is certain to reach the pod's status.
package gaterefusal

import "errors"

// Code is why the hook has refused a container. The hook and kubectl ndev can have different versions, so a code never
// changes its meaning.
type Code int

const (
	// Unknown is any other failure, and every refusal by the hook of release 0.5.0.
	Unknown Code = 1
	// NotAttached means that the claim's devices are in no sandbox.
	NotAttached Code = 10
	// OtherSandbox means that they are in another pod, or in a previous sandbox of this pod.
	OtherSandbox Code = 11
	// DeviceLost means that a device was recreated or has left the pod.
	DeviceLost Code = 12
	// OtherDeviceFiles means that the container has the device files from before the attach.
	OtherDeviceFiles Code = 13
)

type refusal struct {
	error
	code Code
}

func (r refusal) Unwrap() error { return r.error }

// Wrap attaches the code to an error, whose message stays the same.
func (c Code) Wrap(err error) error { return refusal{err, c} }

// Of returns the code of an error.
func Of(err error) Code {
	if r, ok := errors.AsType[refusal](err); ok {
		return r.code
	}
	return Unknown
}
