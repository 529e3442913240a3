// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

import (
	"cmp"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
)

// Wish has the verdicts of one node on the networks that have one wish.
type Wish struct {
	// Pool is the pool that has the NIC's devices, or would have them.
	Pool    string
	Verdict Verdict
	// VLANs may be nil.
	VLANs       *VLANProblems
	WithoutRDMA Verdict
	Unsupported Unsupported
	NICs        []v2alpha1.NICStatus
	// RaisesMTU is true if nothing keeps the agent from giving the PF the wish's MTU.
	RaisesMTU bool
}

// WishOf judges one of a node's wishes.
func WishOf(config *nodeConfig, wish *v2alpha1.Wish) Wish {
	pool := wishes.Pool(wish)
	s := wishes.StatusOf(config, wish.Key)
	if s == nil || s.Skipped != "" {
		return Wish{Pool: pool.PoolName, Verdict: unmerged(config, s)}
	}
	port := wishes.PortOn(config, wish)
	pool.PoolName = s.Pool
	*port.Names(pool.Filter) = []string{port.NIC}
	isPort := func(p poolfilter.Port) bool { return p == port }
	w := Wish{Pool: s.Pool, Verdict: Pool(config, pool), VLANs: VLANsOf(config, isPort), NICs: s.NICs}
	w.Unsupported = UnsupportedOn(config)
	nic := NICs(config, isPort)
	w.RaisesMTU = wish.SRIOV != nil && nic.State != Failed && s.Warning == "" &&
		slices.ContainsFunc(s.NICs, func(pf v2alpha1.NICStatus) bool { return pf.MaxMTU != 0 && pf.MaxMTU < wish.SRIOV.MTU })
	switch {
	case w.Verdict.State == Serves && !s.HasDevices: // The pool has only the devices of other NICs.
		switch applied := Applied(config); {
		case applied.State != Serves:
			w.Verdict = applied
		case nic.State != Serves:
			w.Verdict = nic
		default:
			w.Verdict = Verdict{State: Failed, Cause: Empty, Subject: "pool " + s.Pool + " has no device of " + port.NIC}
		}
	case w.Verdict.State == Serves && nic.State == Waiting:
		w.Verdict.Warning = "a change of " + port.NIC + " is under way or waits for its pods; the NodeConfig has the details"
	case w.Verdict.State == Serves:
		w.Verdict.Warning = cmp.Or(nic.Detail, s.Warning)
	}
	isWritten := slices.ContainsFunc(config.Spec.Pools, func(p poolConfig) bool { return p.PoolName == s.Pool })
	if isWritten || !wish.AllowSharedRDMA {
		w.WithoutRDMA = RDMA(config, s.Pool)
	}
	return w
}

// unmerged judges a wish that the agent has skipped, or has not reported on. In the latter case, s is nil.
func unmerged(config *nodeConfig, s *v2alpha1.WishStatus) Verdict {
	if agent := Agent(config); agent.State != Serves {
		return agent
	}
	if s == nil {
		return Verdict{State: Waiting, Cause: Unreported, Subject: "the agent has not applied the network's device"}
	}
	if applied := Applied(config); applied.State != Serves {
		return applied
	}
	return Verdict{State: Failed, Cause: Skipped, Detail: s.Skipped}
}

// Judge returns the verdict for a network with the wish.
func (w Wish) Judge(spec *networkSpec) Verdict {
	switch fit := Fit(spec, spec.Vlan, w.NICs...); {
	case w.Verdict.State != Serves:
		return w.Verdict
	case w.RaisesMTU:
		return Verdict{State: Waiting, Cause: Unmet, Detail: "the agent has not raised the MTU of " + w.NICs[0].Name + " yet"}
	case fit.State != Serves:
		return fit
	case needsRDMA(spec) && w.WithoutRDMA.State != Serves:
		return w.WithoutRDMA
	}
	if v := w.Unsupported.Judge(spec); v.State != Serves {
		return v
	}
	if v := w.VLANs.Judge(spec.Vlan); v.State != Serves || v.Warning != "" {
		return v
	}
	return w.Verdict // It may have a warning.
}

func needsRDMA(spec *networkSpec) bool { return spec.DeviceClass != nil && spec.DeviceClass.RDMA }

// NIC returns the kernel's name for the wish's port, if the agent reports it.
func (w Wish) NIC(port poolfilter.Port) string {
	if len(w.NICs) > 0 {
		return w.NICs[0].Name
	}
	return port.NIC
}
