// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// usersOf names the pods that are on a network or can still join it. Any tenant can write a claim that names the
// network, so that alone does not count. network is nil if its object is gone.
func (c *Cluster) usersOf(ctx context.Context, name string, network *v2alpha1.CiliumNetworkDriverNetwork,
) (users []string, err error) {
	waiting := map[string][]string{}
	err = c.read.Claims(ctx, "", func(claim *resourceapi.ResourceClaim) {
		if isPreparedFor(claim, name) {
			users = append(users, podsOf(claim)...)
		} else if network != nil && joins(claim, name) {
			waiting[claim.Namespace] = append(waiting[claim.Namespace], podsOf(claim)...)
		}
	})
	// A caller who may not read the labels of the namespaces has to assume that they match.
	excluded := sync.OnceValue(func() map[string]bool {
		names := map[string]bool{}
		_ = c.read.Namespaces(ctx, func(n *corev1.Namespace) { names[n.Name] = !netpolicy.Selects(network, n.Labels) })
		return names
	})
	for namespace, pods := range waiting {
		names, all := namespacesOf(&network.Spec)
		if all || ((names == nil || slices.Contains(names, namespace)) && !excluded()[namespace]) {
			users = append(users, pods...)
		}
	}
	return sorted(users), err
}

func podsOf(claim *resourceapi.ResourceClaim) (pods []string) {
	for _, consumer := range claim.Status.ReservedFor {
		pods = append(pods, fmt.Sprintf("pod %s/%s", claim.Namespace, consumer.Name))
	}
	if owner := metav1.GetControllerOf(claim); owner != nil && owner.Kind == "Pod" {
		pods = append(pods, fmt.Sprintf("pod %s/%s", claim.Namespace, owner.Name))
	}
	return pods
}

func isPreparedFor(claim *resourceapi.ResourceClaim, network string) bool {
	for _, use := range inventory.UsesOf(claim) {
		if use.Network == network {
			return true
		}
	}
	return false
}

// joins reports whether a claim requests the network's class, or has parameters that name the network.
func joins(claim *resourceapi.ResourceClaim, network string) bool {
	for _, request := range claim.Spec.Devices.Requests {
		if request.Exactly != nil && request.Exactly.DeviceClassName == blueprint.ClassName(network) {
			return true
		}
	}
	var all []resourceapi.DeviceConfiguration
	for _, config := range claim.Spec.Devices.Config {
		all = append(all, config.DeviceConfiguration)
	}
	if allocation := claim.Status.Allocation; allocation != nil {
		for _, config := range allocation.Devices.Config { // These include the parameters of classes.
			all = append(all, config.DeviceConfiguration)
		}
	}
	return slices.ContainsFunc(all, func(config resourceapi.DeviceConfiguration) bool {
		var p struct{ Network string }
		return config.Opaque != nil && json.Unmarshal(config.Opaque.Parameters.Raw, &p) == nil && p.Network == network
	})
}
