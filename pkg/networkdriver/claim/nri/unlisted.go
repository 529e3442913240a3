// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import (
	"context"
	"maps"
	"sync"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

// CRI-O omits a sandbox that it is still creating from the list for a new connection, and can later give that sandbox
// to kubelet without an event. The pod's containers then fail at the gate before NRI is called. The only way to learn
// of the sandbox is to connect again.

// crio is the name by which CRI-O introduces itself.
const crio = "cri-o"

// minRelistDelay and maxRelistDelay bound the time between two connections while a pod's sandbox is unknown.
const minRelistDelay, maxRelistDelay = 5 * time.Second, time.Minute

// unlisted is the set of pods that had devices but no sandbox when the runtime listed its sandboxes, and that have had
// no event since.
type unlisted struct {
	mu   sync.Mutex // guards pods
	pods map[kubetypes.UID]bool
}

func (u *unlisted) forget(pod kubetypes.UID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.pods, pod)
}

// findUnlisted records which of the pods have no known sandbox.
func (h *Hooks) findUnlisted(pods []kubetypes.UID) {
	h.unlisted.mu.Lock()
	defer h.unlisted.mu.Unlock()
	h.unlisted.pods = map[kubetypes.UID]bool{}
	for _, pod := range pods {
		if len(h.SandboxesOf(pod)) == 0 {
			h.unlisted.pods[pod] = true
		}
	}
}

// hasUnlisted reports whether an unlisted pod still has devices.
func (h *Hooks) hasUnlisted() bool {
	h.unlisted.mu.Lock()
	defer h.unlisted.mu.Unlock()
	maps.DeleteFunc(h.unlisted.pods, func(pod kubetypes.UID, _ bool) bool { return !h.Devices.HasDevices(pod) })
	return len(h.unlisted.pods) > 0
}

// awaitRelist reports whether the plugin must connect again. It returns false as soon as the plugin no longer needs a
// new list of sandboxes.
func (s *session) awaitRelist(ctx context.Context) bool {
	select {
	case <-s.listed:
	case <-ctx.Done():
		return false
	}
	for s.hasUnlisted() && concurrency.Sleep(ctx, s.plugin.relistDelays.Next()) {
		// If the connection closed during a request, the runtime would count that request as a success.
		if idle := s.Stuck(0) == ""; idle && s.hasUnlisted() {
			s.Logger.Info("A pod has devices but no known sandbox; connecting again for a new list of sandboxes")
			return true
		}
	}
	s.plugin.relistDelays.Reset()
	return false
}
