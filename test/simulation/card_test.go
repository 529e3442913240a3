// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"slices"
	"time"

	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

// card returns the model whose delays the seed's VFs have. Only cards with VLANs are eligible, because every simulated
// claim has one. Mutants run on a card without delays, so that their search needs fewer steps.
func (s *sim) card() cardmodel.Card {
	if s.mutant != (mutant{}) {
		return cardmodel.Card{}
	}
	cards := slices.DeleteFunc(cardmodel.All(), func(c cardmodel.Card) bool { return c.Refuses[cardmodel.VLAN] != 0 })
	return cards[s.seed%uint64(len(cards))]
}

// awaitCard passes up to the time that the card needs for a step on a VF.
func (w *simNode) awaitCard(ctx context.Context, v *vf, step string, longest time.Duration) {
	if longest > 0 && v.isVF() {
		w.sim.sleep(w.process, actorOf(ctx)+": "+w.sim.card().Name+": "+step+" of "+v.name, span{0, longest}, nil)
	}
}
