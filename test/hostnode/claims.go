// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnode

import (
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

func (w *podWorker) prepare(ctx context.Context) error {
	pod := w.pod.Load()
	for _, entry := range pod.Spec.ResourceClaims {
		name, _, err := resourceclaim.Name(pod, &entry)
		if err == nil {
			err = w.prepareClaim(ctx, entry.Name, *name)
		}
		if err != nil {
			return err
		}
	}
	if s := pod.Status.ExtendedResourceClaimStatus; s != nil {
		return w.prepareClaim(ctx, extendedClaim, s.ResourceClaimName)
	}
	return nil
}

func (w *podWorker) prepareClaim(ctx context.Context, entry, name string) error {
	pod := w.pod.Load()
	object, err := w.Client.ResourceV1().ResourceClaims(pod.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil || len(object.Status.ReservedFor) == 0 {
		return errors.Join(err, fmt.Errorf("pod %s is not allowed to use ResourceClaim %s", pod.Name, name))
	}
	uid := string(object.UID)
	reference := []*drapb.Claim{{Namespace: pod.Namespace, Name: name, Uid: uid}}
	known, _ := w.claims.LoadOrStore(uid, &claim{reference: reference})
	c := known.(*claim)
	c.mu.Lock()
	defer c.mu.Unlock()
	driver, err := w.registeredDriver()
	if err != nil && c.prepared == nil {
		return err
	}
	if w.used[entry] == nil { // A claim needs Unprepare even if Prepare fails.
		w.used[entry] = c
		c.pods++
	}
	if c.prepared != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	answer, err := driver.NodePrepareResources(ctx, &drapb.NodePrepareResourcesRequest{Claims: c.reference})
	if err != nil {
		return fmt.Errorf("NodePrepareResources: %w", err)
	}
	if refusal := answer.Claims[uid].GetError(); refusal != "" {
		return fmt.Errorf("NodePrepareResources failed for ResourceClaim %s: %s", name, refusal)
	}
	c.prepared = answer.Claims[uid]
	return nil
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
