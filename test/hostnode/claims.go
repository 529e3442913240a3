// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"
)

const (
	prepareTimeout = 45 * time.Second
	// extendedClaim stands for the entry in spec.resourceClaims that the claim for extended resources lacks.
	extendedClaim = ""
)

type driver struct {
	drapb.DRAPluginClient
	registered context.Context
}

// claim is prepared for its first pod, and unprepared after its last pod.
type claim struct {
	reference []*drapb.Claim

	mu       sync.Mutex // guards the fields below
	pods     int
	prepared *drapb.NodePrepareResourceResponse
}

// Register waits for the agent's socket and registers the driver. The model forgets the driver when the context ends.
func (k *Kubelet) Register(ctx context.Context) error {
	client, err := Register(ctx, k.Root)
	if err == nil {
		k.driver.Store(&driver{client, ctx})
	}
	return err
}

func (k *Kubelet) registeredDriver() (*driver, error) {
	if d := k.driver.Load(); d != nil && d.registered.Err() == nil {
		return d, nil
	}
	return nil, errors.New("DRA driver networkdriver.cilium.io is not registered")
}

// prepare sends all of the pod's unprepared claims in one call, as kubelet does. If one fails, none counts as prepared.
func (w *podWorker) prepare(ctx context.Context) error {
	claims, err := w.claimsOfPod(ctx)
	if err != nil {
		return err
	}
	// The order keeps two pods with the same claims from waiting for each other.
	all := slices.Compact(slices.SortedFunc(maps.Values(claims), func(a, b *claim) int {
		return cmp.Compare(a.reference[0].Uid, b.reference[0].Uid)
	}))
	var unprepared []*claim
	request := &drapb.NodePrepareResourcesRequest{}
	for _, c := range all {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.prepared == nil {
			unprepared = append(unprepared, c)
			request.Claims = append(request.Claims, c.reference...)
		}
	}
	driver, err := w.registeredDriver()
	if err != nil && len(unprepared) > 0 {
		return err
	}
	for entry, c := range claims {
		if w.used[entry] == nil { // A claim needs Unprepare even if Prepare fails.
			w.used[entry] = c
			c.pods++
		}
	}
	if len(unprepared) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	answer, err := driver.NodePrepareResources(ctx, request)
	if err != nil {
		return fmt.Errorf("NodePrepareResources: %w", err)
	}
	for _, reference := range request.Claims {
		if refusal := answer.Claims[reference.Uid].GetError(); refusal != "" {
			return fmt.Errorf("NodePrepareResources failed for ResourceClaim %s: %s", reference.Name, refusal)
		}
	}
	for _, c := range unprepared {
		c.prepared = answer.Claims[c.reference[0].Uid]
	}
	return nil
}

// claimsOfPod returns the pod's claims by the name of their entry.
func (w *podWorker) claimsOfPod(ctx context.Context) (map[string]*claim, error) {
	pod := w.pod.Load()
	names := map[string]string{}
	for _, entry := range pod.Spec.ResourceClaims {
		name, _, err := resourceclaim.Name(pod, &entry)
		if err != nil {
			return nil, err
		}
		names[entry.Name] = *name
	}
	if s := pod.Status.ExtendedResourceClaimStatus; s != nil {
		names[extendedClaim] = s.ResourceClaimName
	}
	claims := map[string]*claim{}
	for entry, name := range names {
		object, err := w.Client.ResourceV1().ResourceClaims(pod.Namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil || len(object.Status.ReservedFor) == 0 {
			return nil, errors.Join(err, fmt.Errorf("pod %s is not allowed to use ResourceClaim %s", pod.Name, name))
		}
		uid := string(object.UID)
		known, _ := w.claims.LoadOrStore(uid,
			&claim{reference: []*drapb.Claim{{Namespace: pod.Namespace, Name: name, Uid: uid}}})
		claims[entry] = known.(*claim)
	}
	return claims, nil
}

func (w *podWorker) unprepare(ctx context.Context) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	maps.DeleteFunc(w.used, func(_ string, c *claim) bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.pods == 1 {
			driver, err := w.registeredDriver()
			if err != nil {
				return false
			}
			answer, err := driver.NodeUnprepareResources(ctx, &drapb.NodeUnprepareResourcesRequest{Claims: c.reference})
			if err != nil || answer.Claims[c.reference[0].Uid].GetError() != "" {
				return false
			}
			c.prepared = nil
		}
		c.pods--
		return true
	})
	return len(w.used) == 0
}

// cdiDevices returns the devices of the claims and extended resources that a container lists.
func (w *podWorker) cdiDevices(c *container) (ids []string) {
	add := func(entry, request string) {
		for _, d := range w.used[entry].prepared.GetDevices() {
			if request == "" || slices.Contains(d.RequestNames, request) {
				ids = append(ids, d.CdiDeviceIds...)
			}
		}
	}
	for _, listed := range c.spec.Resources.Claims {
		add(listed.Name, listed.Request)
	}
	if s := w.pod.Load().Status.ExtendedResourceClaimStatus; s != nil {
		for _, m := range s.RequestMappings {
			if m.ContainerName == c.spec.Name {
				add(extendedClaim, m.RequestName)
			}
		}
	}
	return ids
}
