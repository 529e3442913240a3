// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// The scheduler allocates a device before the agent checks the claim, so a pod that may not join a network holds its
// device indefinitely. The chart's policy prevents that for generated classes, and a quota for the others. Only
// a caller who may read all claims gets this far.

// readRefused finds the holders of the wanted devices whose namespaces may not join the network that they name.
func (t *diagnoser) readRefused(ctx context.Context) {
	var waiting []supply.Holder
	for _, d := range t.demands {
		for _, s := range d.Nodes {
			waiting = append(waiting, s.Waiting...)
		}
	}
	waiting = slices.DeleteFunc(waiting, func(h supply.Holder) bool { return h.Network == "" })
	if len(waiting) == 0 {
		return
	}
	networks := map[string]*v2alpha1.CiliumNetworkDriverNetwork{}
	namespaces := map[string]labels.Set{}
	t.wasRead("the networks of other claims", t.read.Networks(ctx, func(n *v2alpha1.CiliumNetworkDriverNetwork) {
		networks[n.Name] = n
	}))
	t.refused = map[supply.Holder]bool{}
	for _, h := range waiting {
		n := networks[h.Network]
		set, isRead := namespaces[h.Namespace]
		if !isRead && n != nil {
			if found, err := t.read.Kube.CoreV1().Namespaces().Get(ctx, h.Namespace, metav1.GetOptions{}); err == nil {
				set = found.Labels
			}
			namespaces[h.Namespace] = set
		}
		t.refused[h] = n != nil && set != nil && !netpolicy.Selects(n, set) &&
			len(validation.IsDNS1123Subdomain(h.Class)) == 0
	}
}

// blameRefused replaces the fix for devices that are in use if refused pods hold some of them.
func (t *diagnoser) blameRefused(a advice.Advice, s supply.Stock) advice.Advice {
	i := slices.IndexFunc(s.Waiting, func(h supply.Holder) bool { return t.refused[h] })
	if i < 0 {
		return a
	}
	h := s.Waiting[i]
	a.Cause += fmt.Sprintf("; pods of namespace %s hold some, although they may not join the network %s",
		h.Namespace, h.Network)
	a.Fix = fmt.Sprintf(`set a quota with "kubectl create quota %[1]s -n %[2]s --hard=%[1]s%[3]s=0", and delete those `+
		`pods ("kubectl ndev -n %[2]s" lists them)`, h.Class, h.Namespace, corev1.ResourceClaimsPerClass)
	return a
}
