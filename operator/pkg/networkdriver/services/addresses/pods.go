// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package addresses

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
)

// maxClockSkew bounds the term that a claim can report. A forged one could otherwise leave no room for later terms.
const maxClockSkew = 24 * time.Hour

func (p Pod) isOn(network string) bool {
	return slices.ContainsFunc(p.Devices, func(d claimdevices.Device) bool { return d.Network == network })
}

// describePods adds to the service what the pods show about the object. It returns why no selected pod on the network
// can have the addresses, or "". The selector is nil if there are no pods.
func describePods(service *serviceaddress.Service, object *address, selector labels.Selector, pods []Pod,
) (unusable string) {
	slices.SortFunc(pods, func(a, b Pod) int { // The newest comes first.
		return cmp.Or(b.CreationTimestamp.Compare(a.CreationTimestamp.Time), cmp.Compare(b.Name, a.Name))
	})
	for _, pod := range pods {
		isSelected := selector.Matches(labels.Set(pod.Labels))
		if !isSelected && string(pod.UID) == object.Status.Holder.UID {
			service.IsHolderDeselected = true
		}
		for _, d := range pod.Devices {
			if d.Network != object.Spec.Network || d.BondMember != 0 {
				continue
			}
			noteClaimant(service, object, pod, d)
			if !isSelected || len(service.Addresses) == 0 {
				continue
			}
			if candidate, obstacle := candidateOf(pod, d, service.Addresses); obstacle == "" {
				service.Pods = append(service.Pods, candidate)
			} else {
				unusable = "pod " + pod.Name + ": " + obstacle
			}
		}
	}
	if len(service.Pods) > 0 {
		return ""
	}
	return unusable
}

// noteClaimant keeps the pod that reports the object's addresses in the latest term.
func noteClaimant(service *serviceaddress.Service, object *address, pod Pod, d claimdevices.Device) {
	record, has := d.ForServices.Held.Find(object.Name)
	if !has || !d.Attached || record.Term <= service.ClaimantTerm || record.Term > service.Now.Add(maxClockSkew).UnixMilli() {
		return
	}
	if claimant, obstacle := candidateOf(pod, d, []string{object.Spec.Address}); obstacle == "" {
		service.Claimant = claimant.Pod
		service.ClaimantTerm = record.Term
	}
}

func candidateOf(pod Pod, d claimdevices.Device, addresses []string) (_ serviceaddress.Candidate, obstacle string) {
	if d.ForServices.Obstacle != "" {
		return serviceaddress.Candidate{}, d.ForServices.Obstacle
	}
	_, own, err := serviceaddress.InSubnets(addresses, d.ForServices.Own)
	if err != nil {
		return serviceaddress.Candidate{}, err.Error()
	}
	return serviceaddress.Candidate{
		Pod: serviceaddress.Pod{
			AddressOwner: v2alpha1.AddressOwner{Name: pod.Name, UID: string(pod.UID)},
			Node:         pod.Spec.NodeName, Address: own.String(), MAC: d.MAC,
		},
		Flaw: flawOf(pod, d),
	}, ""
}

// flawOf relies on the agent's health condition, which waits before it reports a lost or a returned link.
func flawOf(pod Pod, d claimdevices.Device) v2alpha1.MoveCause {
	isReady := func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue }
	isInPod := func(member claimdevices.Device) bool {
		return member.Attached && d.Bond != "" && member.Bond == d.Bond
	}
	switch {
	case pod.DeletionTimestamp != nil:
		return v2alpha1.MovePodTerminating
	case !d.Healthy || (!d.Attached && !slices.ContainsFunc(pod.Devices, isInPod)):
		return v2alpha1.MoveLinkLost
	case !slices.ContainsFunc(pod.Status.Conditions, isReady):
		return v2alpha1.MovePodUnready
	}
	return ""
}
