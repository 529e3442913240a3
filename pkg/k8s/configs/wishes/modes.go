// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package wishes

import (
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
)

// Modes are the modes in which a node serves its parents. No claim has the mode, so only the node can remember it.
type Modes []portMode

type portMode struct {
	port poolfilter.Port
	mode string
}

// modeOf returns "" if the wish has no parent.
func modeOf(w *v2alpha1.Wish) string {
	switch {
	case w.Macvlan != nil:
		return *macvlan(w.Macvlan).mode
	case w.IPvlan != nil:
		return *ipvlan(w.IPvlan).mode
	case w.Bridge != nil:
		return *bridge(w.Bridge).mode
	}
	return ""
}

// Modes returns the modes of the wishes that hold.
func (m *Merged) Modes() (modes Modes) {
	for _, o := range m.Outcomes {
		if o.Skipped == "" {
			modes = append(modes, portMode{o.Port, modeOf(&o.Wish)})
		}
	}
	return modes
}

// ReportedModes is [Merged.Modes] by the node's status, which outlasts a reboot.
func ReportedModes(config *nodeConfig) (modes Modes) {
	for _, w := range config.Wishes {
		if s := StatusOf(config, w.Key); s != nil && s.Skipped == "" {
			modes = append(modes, portMode{PortOn(config, &w), modeOf(&w)})
		}
	}
	return modes
}

func (n NodeFacts) hasModeOf(o Outcome) bool {
	return slices.ContainsFunc(n.Modes, func(m portMode) bool {
		return m.mode == modeOf(&o.Wish) && n.samePort(m.port, o.Port)
	})
}
