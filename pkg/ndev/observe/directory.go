// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package observe

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/pager"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Directory knows from the claims which pod has which address. It has only what its user may read.
type Directory struct {
	Kube kubernetes.Interface
	// Namespace is read if the user may not list the claims of all namespaces.
	Namespace string

	pods atomic.Pointer[map[address]string]
}

type address struct{ network, text string }

// PodOf returns NAMESPACE/NAME, or "". It needs an earlier [Directory.Read].
func (d *Directory) PodOf(network, text string) string {
	return (*d.pods.Load())[address{network, text}]
}

// Read learns the addresses. It returns the nodes that have a pod on the network, in one namespace or in all.
func (d *Directory) Read(ctx context.Context, network, namespace string) (nodes []string, _ error) {
	pods := map[address]string{}
	found := map[string]bool{}
	note := func(object runtime.Object) error {
		claim := object.(*resourceapi.ResourceClaim)
		advice.Confine(claim)
		for _, device := range claimdevices.Of(claim) {
			for _, consumer := range claim.Status.ReservedFor {
				for _, addr := range device.Addresses {
					if consumer.UID == device.Pod {
						pods[address{device.Network, addr.String()}] = claim.Namespace + "/" + consumer.Name
					}
				}
			}
			if device.Attached && device.Network == network && (namespace == "" || namespace == claim.Namespace) {
				node, _, _ := strings.Cut(device.Pool, "/")
				found[node] = true
			}
		}
		return nil
	}
	list := func(namespace string) error {
		return pager.New(func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			return d.Kube.ResourceV1().ResourceClaims(namespace).List(ctx, options)
		}).EachListItem(ctx, metav1.ListOptions{}, note)
	}
	err := list(metav1.NamespaceAll)
	if apierrors.IsForbidden(err) {
		err = list(d.Namespace)
	}
	if err != nil {
		return nil, fmt.Errorf("list the claims, which have the pods' addresses: %w", err)
	}
	d.pods.Store(&pods)
	return slices.Sorted(maps.Keys(found)), nil
}
