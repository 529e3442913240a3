// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file checks that deprecated names still exist.

package compat

import (
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config/assignment"
	"github.com/cilium/networkdriver/pkg/client"
	"github.com/cilium/networkdriver/pkg/networkdriver/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// These names of release 0.1.0 are missing from the baseline of 0.2.0. If this file does not compile, restore the name.
var (
	_ func(types.Device) types.LinkID           = types.Device.Link
	_ func(types.Device) types.LinkState        = types.Device.HostState
	_ [15]byte                                  = [types.MaxIfNameLen]byte{}
	_ error                                     = dra.ErrRegistration
	_ dra.PoolSize                              = dra.PoolSize{Devices: 1, Slices: 1}
	_ error                                     = &client.TooOldError{Found: nil, Needed: nil}
	_ func(*assignment.Assignment, string) bool = (*assignment.Assignment).Has
)
