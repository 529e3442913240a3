// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

//lint:file-ignore SA1019 This file forwards released names, some of which are deprecated at their new place too.

// Package childlink forwards to internal/agent/device/subinterface.
//
// Deprecated: The package is an implementation detail. Its names keep working, but it gets no new ones.
package childlink

import (
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/agent/device/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type (
	Parent  = subinterface.Parent
	Manager = subinterface.Manager
)

func Macvlan() types.Kind {
	return device.ToKind(subinterface.Macvlan(nil, nil))
}

func IPvlan() types.Kind {
	return device.ToKind(subinterface.IPvlan(nil, nil))
}

func DevicesOn(ifName string) []string {
	return subinterface.DevicesOn(ifName)
}
