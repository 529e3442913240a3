// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"slices"
	"sync/atomic"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
)

// relevance says which claims and pods a pass reads, so that no other one causes a pass. A pass publishes each part
// before it reads the objects that the part describes. It therefore sees every change that the former part has hidden.
type relevance struct {
	devices atomic.Pointer[deviceFilter]
	// pods has the namespaces of the devices that passed the filter.
	pods atomic.Pointer[sets.Set[string]]
}

// deviceFilter passes the devices that are in a namespace with policies, or on a network that policies may mean.
type deviceFilter struct{ namespaces, networks sets.Set[string] }

func (in *cluster) deviceFilter() *deviceFilter {
	f := &deviceFilter{sets.KeySet(in.policies), sets.New[string]()}
	definitions := sets.New[string]()
	for p := range in.objects {
		for _, entry := range p.For {
			f.networks.Insert(entry)
			definitions.Insert(p.Attachment(entry))
		}
	}
	for name, network := range in.networks {
		if network.Spec.Policy != nil && definitions.HasAny(network.Spec.Policy.Attachments...) {
			f.networks.Insert(name)
		}
	}
	for _, set := range in.stored { // These also have the networks that listed a definition earlier.
		f.networks.Insert(set.Spec.Network)
	}
	return f
}

func (f *deviceFilter) passes(namespace string, d claimdevices.Device) bool {
	return f.namespaces.Has(namespace) || f.networks.Has(d.Network)
}

func (f *deviceFilter) isEmpty() bool { return len(f.namespaces)+len(f.networks) == 0 }

func (r *relevance) hasClaim(claim *resourceapi.ResourceClaim) bool {
	f := r.devices.Load()
	return f != nil && !f.isEmpty() &&
		slices.ContainsFunc(claimdevices.Of(claim), func(d claimdevices.Device) bool { return f.passes(claim.Namespace, d) })
}

func (r *relevance) hasPodsOf(namespace string) bool {
	namespaces := r.pods.Load()
	return namespaces != nil && namespaces.Has(namespace)
}
