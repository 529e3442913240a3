// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command amd-host-device is a CNI plugin that moves host NICs into pods, keeps their addresses and adds policy routes.
package main

import (
	"github.com/cilium/networkdriver/pkg/hostdevice"
	"github.com/cilium/networkdriver/pkg/version"
)

func main() {
	hostdevice.New().Main("CNI plugin " + hostdevice.Name + " " + version.String())
}
