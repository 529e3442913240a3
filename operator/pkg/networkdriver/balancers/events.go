// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package balancers

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/events"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// A network gets eventBurst events without delay, and then one in each eventInterval. Tenants can cause conflicts.
const (
	eventBurst    = 5
	eventInterval = 10 * time.Second
)

// announcer names each new conflict in an event. It stores nothing, so a new term names the lasting ones again.
type announcer struct {
	events events.EventRecorder

	mu        sync.Mutex // guards byNetwork and its values
	byNetwork map[string]*announced
}

// announced holds the conflicts of a network that an event has named and that still exist.
type announced struct {
	uid     types.UID
	limiter *rate.Limiter
	shared  sets.Set[netip.Addr]
	usedUp  netip.Prefix
}

// announce records events for the conflicts that are new. It returns when to call it again for the rest, or 0.
func (a *announcer) announce(n *network, found conflicts) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	done := a.byNetwork[n.Name]
	if done == nil || done.uid != n.UID {
		done = &announced{uid: n.UID, limiter: rate.NewLimiter(rate.Every(eventInterval), eventBurst)}
		a.byNetwork[n.Name] = done
	}
	done.shared = done.shared.Intersection(sets.New(found.shared...))
	if found.usedUp.IsValid() && found.usedUp != done.usedUp {
		if !done.limiter.Allow() {
			return eventInterval
		}
		a.record(n, usedUpFinding(found.usedUp))
	}
	done.usedUp = found.usedUp
	var unannounced []netip.Addr
	for _, addr := range found.shared {
		if !done.shared.Has(addr) {
			unannounced = append(unannounced, addr)
		}
	}
	for batch := range slices.Chunk(unannounced, maxNamed) {
		if !done.limiter.Allow() {
			return eventInterval
		}
		a.record(n, sharedFinding(n, batch))
		done.shared.Insert(batch...)
	}
	return 0
}

func (a *announcer) record(n *network, f finding) {
	regarding := &corev1.ObjectReference{
		APIVersion: v2alpha1.SchemeGroupVersion.String(), Kind: v2alpha1.NetworkKind, Name: n.Name, UID: n.UID,
	}
	// The recorder merges events that differ only in their message, and keeps the first message.
	action := fmt.Sprintf("CompareAddresses-%08x", crc32.ChecksumIEEE([]byte(f.message)))
	a.events.Eventf(regarding, nil, corev1.EventTypeWarning, f.reason, action, "%s", f.message)
}

func (a *announcer) forget(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.byNetwork, name)
}
