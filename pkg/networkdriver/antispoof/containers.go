// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package antispoof

import (
	"maps"
	"slices"

	"github.com/containerd/nri/pkg/api"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Confine returns the seccomp policy for a new container, or nil if it keeps its own. An adjustment replaces the whole
// policy, and some runtimes accept one without sending theirs. Confine therefore never guesses.
func (f *Filter) Confine(s types.Sandbox, ctr *api.Container) *api.LinuxSeccomp {
	if !f.isFiltered(s.PodUID) || f.Pods.LacksNetRaw(s.PodUID, ctr.GetName()) {
		return nil
	}
	policy, profile := ctr.GetLinux().GetSeccompPolicy(), ctr.GetLinux().GetSeccompProfile()
	if policy == nil && profile != nil && profile.ProfileType == api.SecurityProfile_UNCONFINED {
		policy = unconfined()
	}
	f.note(s, ctr.GetName(), policy == nil)
	if policy == nil {
		return nil
	}
	return withoutXDP(policy)
}

// Found checks a container that runs already. It may have started while the agent was down.
func (f *Filter) Found(s types.Sandbox, ctr *api.Container) {
	if len(f.RowsOf(s.PodUID)) > 0 {
		f.note(s, ctr.GetName(), !hasDenials(ctr.GetLinux().GetSeccompPolicy()))
	}
}

func (f *Filter) note(s types.Sandbox, container string, allowsXDP bool) {
	f.mu.Lock()
	before := f.xdp[s.PodUID]
	if allowsXDP == slices.Contains(before, container) {
		f.mu.Unlock()
		return
	}
	names := slices.DeleteFunc(slices.Clone(before), func(name string) bool { return name == container })
	if allowsXDP {
		names = append(names, container)
	}
	if f.xdp == nil {
		f.xdp = map[kubetypes.UID][]string{}
	}
	f.xdp[s.PodUID] = names
	f.mu.Unlock()
	f.Changed(s.PodNamespace)
}

// allowsXDP asks for the capabilities only now, because the agent may find a container before it has read the pod.
func (f *Filter) allowsXDP(pod kubetypes.UID) bool {
	f.mu.Lock()
	names := f.xdp[pod]
	f.mu.Unlock()
	return slices.ContainsFunc(names, func(name string) bool { return !f.Pods.LacksNetRaw(pod, name) })
}

// Forget drops what the filter remembers of pods that no longer have devices.
func (f *Filter) Forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.xdp, func(pod kubetypes.UID, _ []string) bool { return len(f.RowsOf(pod)) == 0 })
}
