// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import (
	"cmp"
	"slices"
	"sync"

	"github.com/containerd/nri/pkg/api"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// sandboxOf converts the runtime's sandbox. It does not open the network namespace, because most pods have no device.
func sandboxOf(pod *api.PodSandbox) types.Sandbox {
	s := types.Sandbox{
		ID: pod.GetId(), PodUID: kubetypes.UID(pod.GetUid()), PodNamespace: pod.GetNamespace(), PodName: pod.GetName(),
		Handler: pod.GetRuntimeHandler(),
	}
	for _, ns := range pod.GetLinux().GetNamespaces() {
		if ns.GetType() == "network" {
			s.NetNS = ns.GetPath()
		}
	}
	return s
}

// sandboxes lists the sandboxes of all pods on the node, with or without a claim.
type sandboxes struct {
	mu   sync.Mutex // guards the fields below
	byID map[string]known
	next int
}

// known is a sandbox with its sequence number.
type known struct {
	types.Sandbox
	order int
}

// add records a sandbox and returns its sequence number.
func (l *sandboxes) add(s types.Sandbox) (order int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byID == nil {
		l.byID = map[string]known{}
	}
	l.next++
	l.byID[s.ID] = known{s, l.next}
	return l.next
}

// refuse forgets a refused sandbox that has this sequence number. It returns false if the runtime has listed the
// sandbox since then, which means that the runtime missed the refusal.
func (l *sandboxes) refuse(id string, order int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if k, ok := l.byID[id]; ok && k.order != order {
		return false
	}
	delete(l.byID, id)
	return true
}

// remove forgets the sandbox and returns it with its network namespace, which runtimes omit from the stop event.
func (l *sandboxes) remove(s types.Sandbox) types.Sandbox {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.NetNS == "" {
		s.NetNS = l.byID[s.ID].NetNS
	}
	delete(l.byID, s.ID)
	return s
}

func (l *sandboxes) has(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.byID[id]
	return ok
}

// ran returns [types.Sandbox.Ran], which the runtime's events do not include.
func (l *sandboxes) ran(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byID[id].Ran
}

// of returns the sandboxes of a pod, oldest first.
func (l *sandboxes) of(pod kubetypes.UID) []types.Sandbox {
	return l.list(func(s known) bool { return s.PodUID == pod })
}

// replace adopts the list that the runtime sends at the start of a connection.
func (l *sandboxes) replace(all []types.Sandbox) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byID = make(map[string]known, len(all))
	for _, s := range all {
		l.next++
		l.byID[s.ID] = known{s, l.next}
	}
}

// in returns the sandboxes of a namespace's pods, oldest first.
func (l *sandboxes) in(namespace string) []types.Sandbox {
	return l.list(func(s known) bool { return s.PodNamespace == namespace })
}

func (l *sandboxes) list(wanted func(known) bool) []types.Sandbox {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []known
	for _, s := range l.byID {
		if wanted(s) {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b known) int { return cmp.Compare(a.order, b.order) })
	var list []types.Sandbox
	for _, s := range all {
		list = append(list, s.Sandbox)
	}
	return list
}
