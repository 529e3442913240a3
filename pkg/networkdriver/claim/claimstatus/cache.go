// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	resourceclient "k8s.io/client-go/kubernetes/typed/resource/v1"
	"k8s.io/utils/lru"
)

// The cache holds at most maxCached claims of at most maxCachedSize bytes each, because tenants choose a claim's size.
const maxCached, maxCachedSize = 128, 32 << 10

// Cache holds the claims whose status the agent writes, each in the latest version that the agent has seen, so that a
// write needs no read first. A missing or stale claim only costs more requests. Cached claims must not be modified.
type Cache struct{ claims *lru.Cache }

// NewCache returns an empty cache.
func NewCache() *Cache { return &Cache{lru.New(maxCached)} }

// Client returns a client for a real API server that uses the cache.
func (c *Cache) Client(claims resourceclient.ResourceClaimsGetter) ClaimClient {
	return client{claims, c}
}

func (c *Cache) put(claim *resourceapi.ResourceClaim) {
	// An update without a resource version would overwrite what others have written since.
	if claim.ResourceVersion == "" || claim.Size() > maxCachedSize {
		c.remove(claim.UID)
		return
	}
	c.claims.Add(claim.UID, claim)
}

// get returns nil if the claim is not cached.
func (c *Cache) get(uid kubetypes.UID) *resourceapi.ResourceClaim {
	cached, _ := c.claims.Get(uid)
	claim, _ := cached.(*resourceapi.ResourceClaim)
	return claim
}

func (c *Cache) remove(uid kubetypes.UID) { c.claims.Remove(uid) }

// acceptsApply predicts whether server-side apply can write the claim. See [refusesAllocation].
func acceptsApply(claim *resourceapi.ResourceClaim) bool {
	reformatted := func(c resourceapi.DeviceAllocationConfiguration) bool {
		return c.Opaque != nil && sortedKeys(c.Opaque.Parameters.Raw) != string(c.Opaque.Parameters.Raw)
	}
	allocation := claim.Status.Allocation
	return allocation == nil || !slices.ContainsFunc(allocation.Devices.Config, reformatted)
}

// endsWithPod reports whether the claim was generated for the only pod that it is reserved for. When that pod has
// terminated, Kubernetes deallocates the claim, which clears status.devices.
func endsWithPod(claim *resourceapi.ResourceClaim) bool {
	owner := metav1.GetControllerOfNoCopy(claim)
	consumers := claim.Status.ReservedFor
	return owner != nil && len(consumers) == 1 && consumers[0].UID == owner.UID
}
