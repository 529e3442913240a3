// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import (
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
)

// SettingsToRestore returns those of an interface's recorded settings that may have changed during a claim. The
// offloads are always among them, because the kernel itself turns LRO off for an interface that forwards or joins a
// bond.
func SettingsToRestore(recorded nic.Settings, cfg types.DeviceConfig) nic.Settings {
	if !cfg.KeepsSettings {
		return recorded
	}
	changed := nic.Settings{}
	for _, name := range append(tuning.Changes(cfg.LinkSettings().Tuning), nic.Features) {
		if numbers, known := recorded[name]; known {
			changed[name] = numbers
		}
	}
	return changed
}
