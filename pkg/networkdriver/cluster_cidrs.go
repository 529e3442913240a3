// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"github.com/cilium/hive/cell"
	"go4.org/netipx"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/problem"
)

const reasonOutsideClusterCIDRs = "OutsideClusterCIDRs"

// checkClusterCIDRs warns once if --cluster-cidrs omits an API server. Cilium's socket load balancer replaces a
// ClusterIP before routing, so it is the backend's address that must stay on eth0.
func (a *agent) checkClusterCIDRs(ctx context.Context, _ cell.Health) error {
	cidrs, _ := a.Config.clusterCIDRs() // Config.complete has checked the flag
	if cidrs == nil {
		return nil
	}
	slices := a.Clientset.DiscoveryV1().EndpointSlices(metav1.NamespaceDefault)
	for delays := concurrency.NewBackoff(time.Second, time.Minute); delays.Wait(ctx) == nil; {
		slice, err := slices.Get(ctx, "kubernetes", metav1.GetOptions{})
		if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
			a.Logger.Info("Cannot compare --cluster-cidrs with the API servers' addresses", "error", err)
			return nil
		}
		if err != nil {
			continue
		}
		if outside := endpointsOutside(cidrs, slice); len(outside) > 0 {
			a.events.WarnNode(reasonOutsideClusterCIDRs, problem.Sprintf("with Cilium's socket load balancer, a pod "+
				"with a preferred route cannot reach the API server through eth0").
				Fix("add %s to the Helm value clusterCIDRs", strings.Join(outside, ", ")))
		}
		return nil
	}
	return nil
}

func endpointsOutside(cidrs *netipx.IPSet, slice *discoveryv1.EndpointSlice) (prefixes []string) {
	for _, endpoint := range slice.Endpoints {
		for _, text := range endpoint.Addresses {
			if addr, err := netip.ParseAddr(text); err == nil && !cidrs.Contains(addr) {
				prefixes = append(prefixes, netip.PrefixFrom(addr, addr.BitLen()).String())
			}
		}
	}
	return prefixes
}
