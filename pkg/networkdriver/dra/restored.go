// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dra

import "errors"

// ErrRegistration reported that kubelet did not register the driver.
//
// Deprecated: No function returns this error. Read the registration status from [State].
var ErrRegistration = errors.New("not registered with kubelet")

// PoolSize is the number of devices in a pool and the number of ResourceSlices that hold them.
//
// Deprecated: No function uses this type. [Publication] has the number of devices of each pool.
type PoolSize struct {
	Devices int
	Slices  int
}
