// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostfilter

import (
	"fmt"
	"sync"
	"time"

	"github.com/google/nftables"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
)

// Only a list of all chains finds a new forward chain, and kube-proxy has a chain for each endpoint. A list is
// therefore followed by a rest for each thousand chains.
const restPerThousand, maxRest = 10 * time.Second, 5 * time.Minute

// Hooks remembers which chains of one namespace have a forward hook. The zero value is ready to use.
type Hooks struct {
	mu      sync.Mutex // guards the fields below
	forward []*nftables.Chain
	// generation is that of the ruleset before the last list.
	generation firewall.Generation
	restUntil  time.Time
}

// EndRest lets the next check list the chains again, so that a new port is judged by the present ruleset.
func (h *Hooks) EndRest() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.restUntil = time.Time{}
}

// forwardChains lists the chains only if the ruleset has changed. During a rest, it reads the known ones by name.
func (h *Hooks) forwardChains(conn *nftables.Conn, netns string) (chains []*nftables.Chain, _ error) {
	generation, err := firewall.Kernel{}.Generation(netns)
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	known := h.forward
	isCurrent := generation == h.generation
	rests := time.Now().Before(h.restUntil)
	h.mu.Unlock()
	if isCurrent {
		return known, nil
	}
	if rests {
		for _, c := range known {
			if now, err := conn.ListChain(c.Table, c.Name); err == nil && isForward(now) { // or else it was deleted
				chains = append(chains, now)
			}
		}
		return chains, nil
	}
	all, err := conn.ListChains()
	if err != nil {
		return nil, fmt.Errorf("list the chains of nftables: %w", err)
	}
	rest := min(time.Duration(len(all)/1000)*restPerThousand, maxRest)
	for _, c := range all {
		if isForward(c) {
			chains = append(chains, c)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.forward = chains
	h.generation = generation
	h.restUntil = time.Now().Add(rest)
	return chains, nil
}

func isForward(c *nftables.Chain) bool {
	return c.Hooknum != nil && *c.Hooknum == *nftables.ChainHookForward
}
