// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command amd-host-device is a test build of the plugin that keeps its files in the directory of its executable.
package main

import (
	"os"
	"path/filepath"

	"github.com/cilium/networkdriver/pkg/hostdevice"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
)

func main() {
	plugin := hostdevice.New()
	dir := filepath.Dir(os.Args[0])
	plugin.NodeConfig = filepath.Join(dir, "node.json")
	plugin.Owners = nicowner.Dir(filepath.Join(dir, "owners"))
	plugin.Main("under test")
}
