// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"fmt"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// spareTime is how long an empty temporary namespace waits for its network's next pod.
const spareTime = 10 * time.Minute

// maxCountedRules limits the dump that shows whether a namespace is empty. A new namespace has far fewer rules.
const maxCountedRules = 4096

// temporaries are the namespaces in which links get and probe their addresses before their pod has a sandbox. To create
// and destroy a namespace costs the kernel more than the rest of a probe, so the last one is kept while it is empty.
type temporaries struct {
	// inUse has the path of each namespace that has a user as a key.
	inUse sync.Map

	mu    sync.Mutex // guards spare
	spare *temporary
}

type temporary struct {
	*netnamespace.Namespace
	// purpose names the network and the sysctls that have used the namespace. No others may,
	// because some sysctls of a link change the whole namespace.
	purpose string
	// empty is what the new namespace had.
	empty  contents
	expiry *time.Timer
}

// contents counts what a link can leave behind.
type contents struct{ links, rules int }

// InTemporaryNetNS calls use with the path of an empty network namespace, which it has to itself and which has served no
// other purpose. If a link stays in it, the kernel returns that of hardware to the host, and deletes any other.
func (m *Mover) InTemporaryNetNS(purpose string, use func(netns string) error) error {
	ns := m.temporaries.take(purpose)
	if ns == nil {
		var err error
		ns, err = m.newTemporary(purpose)
		if err != nil {
			return fmt.Errorf("create a temporary network namespace: %w", err)
		}
	}
	m.temporaries.inUse.Store(ns.OwnPath(), true)
	defer func() {
		m.temporaries.inUse.Delete(ns.OwnPath())
		if left, err := m.contentsOf(ns.Namespace); err == nil && left == ns.empty {
			m.temporaries.keep(ns)
		} else {
			ns.Close()
		}
	}()
	return use(ns.OwnPath())
}

// IsTemporary reports whether the path is from a running call of [Mover.InTemporaryNetNS].
func (m *Mover) IsTemporary(netns string) bool {
	_, found := m.temporaries.inUse.Load(netns)
	return found
}

func (m *Mover) newTemporary(purpose string) (*temporary, error) {
	ns, err := netnamespace.New()
	if err != nil {
		return nil, err
	}
	empty, err := m.contentsOf(ns)
	if err != nil {
		ns.Close()
		return nil, err
	}
	return &temporary{Namespace: ns, purpose: purpose, empty: empty}, nil
}

func (m *Mover) contentsOf(ns *netnamespace.Namespace) (contents, error) {
	conn, err := rtlink.Dial(m.log, ns)
	if err != nil {
		return contents{}, err
	}
	defer conn.Close()
	links, err := rtlink.Links(conn, func([]byte) (struct{}, error) { return struct{}{}, nil })
	if err != nil {
		return contents{}, err
	}
	rules, err := conn.SomeRules(netlink.FAMILY_ALL, maxCountedRules, func(uint8, int) bool { return true })
	return contents{len(links), len(rules)}, err
}

// take returns the spare namespace if it has the purpose, and otherwise nil.
func (t *temporaries) take(purpose string) *temporary {
	t.mu.Lock()
	defer t.mu.Unlock()
	ns := t.spare
	if ns == nil || ns.purpose != purpose || !ns.expiry.Stop() {
		return nil
	}
	t.spare = nil
	return ns
}

// keep replaces the spare namespace.
func (t *temporaries) keep(ns *temporary) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.spare != nil && t.spare.expiry.Stop() {
		t.spare.Close()
	}
	ns.expiry = time.AfterFunc(spareTime, panics.Guard(ns.Close))
	t.spare = ns
}
