// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkreport

import (
	"context"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/outdated"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// differences returns the value for [Pod.Differences], which only a description shows.
func (s *survey) differences(claim *resourceapi.ResourceClaim, key inventory.Key, pod string, e *entry) outdated.List {
	if !s.isDetailed() || e.hidden {
		return nil
	}
	device := outdated.Device{Claim: claim, Driver: key.Driver, Pool: key.Pool, Name: key.Device, Share: key.Share}
	n := &v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: e.Name}, Spec: e.spec}
	found := outdated.Differences(device, n, s.cluster)
	// Only a preview must decide, which is worth a request for each pod.
	dependsOnPod := slices.ContainsFunc(found, func(d outdated.Difference) bool { return d.DependsOnPod })
	if s.mode != previewAssumed || !dependsOnPod {
		return found
	}
	device.Pod = s.cluster.Pod(claim.Namespace + "/" + pod)
	return outdated.Differences(device, n, s.cluster)
}

// podsOfDeleted continues the error about a network that does not exist, if pods are still on it. It is only a hint, so
// it ignores claims that it cannot read.
func (s *survey) podsOfDeleted(ctx context.Context) string {
	var pods []string
	namespace := s.Namespace
	if s.AllNamespaces {
		namespace = ""
	}
	_ = s.read.Claims(ctx, namespace, func(claim *resourceapi.ResourceClaim) {
		for _, use := range inventory.UsesOf(claim) {
			if use.Network == s.only && use.Pod != "" {
				insert(&pods, use.Namespace+"/"+use.Pod)
			}
		}
	})
	if len(pods) == 0 {
		return ""
	}
	return "; it has been deleted, and until you create it again, its running pods cannot start again: " + advice.Some(pods)
}

// outdated prints each difference once, with the pods that have it.
func (p page) outdated(pods []Pod) {
	var differences []string
	names := map[string][]string{}
	for _, pod := range pods {
		for _, difference := range pod.Outdated {
			if names[difference] == nil {
				differences = append(differences, difference)
			}
			names[difference] = slices.Compact(append(names[difference], pod.Namespace+"/"+pod.Name))
		}
	}
	if len(differences) == 0 {
		return
	}
	p.row()
	p.row("Outdated pods, which get the network's present settings only when you recreate them:")
	for _, difference := range differences {
		members := advice.Some(names[difference])
		if p.wide {
			members = strings.Join(names[difference], ", ")
		}
		p.row("  " + members + ": " + difference)
	}
}
