// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"fmt"
	"maps"
	"slices"
)

// The names of [Settings]. They are stored, so they must not change.
const (
	Channels          = "channels"
	RingSizes         = "ring sizes"
	Coalescing        = "coalescing"
	ReceiveHashing    = "receive hashing"
	Features          = "features"
	GROFlushTimeout   = "gro_flush_timeout"
	NAPIDeferHardIRQs = "napi_defer_hard_irqs"

	hashedFields = "hashed fields"
	pauseFrames  = "flow control"
	messageLevel = "message level"
)

// isTuning reports whether a setting affects only how fast a NIC is, or what its driver logs. A NIC whose tuning cannot
// be restored is still fit for the next pod.
func isTuning(name string) bool {
	switch name {
	case Channels, RingSizes, Coalescing, ReceiveHashing, hashedFields, pauseFrames, messageLevel:
		return true
	}
	return false
}

// SplitTuning separates the tuning, whose restore may fail, from the settings that a release requires.
func (s Settings) SplitTuning() (required, tuning Settings) {
	required, tuning = Settings{}, Settings{}
	for name, numbers := range s {
		if isTuning(name) {
			tuning[name] = numbers
		} else {
			required[name] = numbers
		}
	}
	return required, tuning
}

// Mismatch is a setting that does not have its recorded value.
type Mismatch struct {
	Setting string
	// IsTuning is true if the mismatch does not keep the NIC out of service.
	IsTuning  bool
	Want, Now []uint32
}

func (m Mismatch) String() string {
	return fmt.Sprintf("%s: %s instead of %s", m.Setting, shorten(m.Now), shorten(m.Want))
}

// Mismatches compares recorded settings with the present ones, as [Place.RestoreSettings] does. It skips a setting that
// either side does not know, and the values that a driver changes by itself.
func (s Settings) Mismatches(now Settings) (all []Mismatch) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		present, known := now[name]
		if !known {
			continue
		}
		if mismatch, differs := settingNamed(name).compare(s[name], present); differs {
			all = append(all, mismatch)
		}
	}
	return all
}

// settingNamed returns a setting without special rules for a name that is not one of ethtool.
func settingNamed(name string) setting {
	for _, k := range settings {
		if k.name == name {
			return k
		}
	}
	return setting{name: name}
}

func (k setting) compare(recorded, now []uint32) (_ Mismatch, differs bool) {
	want := k.wantedNow(recorded, now)
	if k.unjudged != nil && len(want) == len(now) {
		want = k.unjudged(slices.Clone(want), now)
	}
	differs = !slices.Equal(want, now) && !k.isBlank(recorded) && !k.isBlank(now)
	return Mismatch{Setting: k.name, IsTuning: isTuning(k.name), Want: want, Now: now}, differs
}
