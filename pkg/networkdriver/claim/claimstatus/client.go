// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	resourceapply "k8s.io/client-go/applyconfigurations/resource/v1"
	resourceclient "k8s.io/client-go/kubernetes/typed/resource/v1"
	"k8s.io/client-go/util/retry"

	apiclient "github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
)

// ClaimGetter reads one claim.
type ClaimGetter interface {
	GetClaim(ctx context.Context, namespace, name string) (*resourceapi.ResourceClaim, error)
}

// ClaimClient is what the [Writer] needs of the API server.
type ClaimClient interface {
	ClaimGetter
	// ApplyClaimStatus replaces the owner's entries in the claim's status with those in config, and leaves other
	// entries unchanged. The claim must have the UID in config. If there is nothing to add or remove, the claim is not
	// written.
	ApplyClaimStatus(ctx context.Context, config *resourceapply.ResourceClaimApplyConfiguration, owner Owner) error
}

// NewClaimClient returns the client for a real API server.
func NewClaimClient(claims resourceclient.ResourceClaimsGetter) ClaimClient {
	return NewCache().Client(claims)
}

type client struct {
	claims resourceclient.ResourceClaimsGetter
	cache  *Cache
}

func (c client) GetClaim(ctx context.Context, namespace, name string) (*resourceapi.ResourceClaim, error) {
	claim, err := c.claims.ResourceClaims(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("get claim %s/%s: %w", namespace, name, err)
	}
	return claim, nil
}

func (c client) ApplyClaimStatus(ctx context.Context, config *resourceapply.ResourceClaimApplyConfiguration, owner Owner) error {
	ctx = apiclient.OnBehalfOf(ctx, *config.Namespace)
	wanted, err := configured(config)
	if err != nil {
		return err
	}
	applied := false
	if cached := c.cache.get(*config.UID); len(wanted) > 0 && (cached == nil || acceptsApply(cached)) {
		applied, err = c.apply(ctx, config, wanted, owner)
	}
	if err == nil && !applied {
		err = c.replaceEntries(ctx, config, wanted, owner)
	}
	if err != nil {
		return fmt.Errorf("apply status of claim %s/%s: %w", *config.Namespace, *config.Name, err)
	}
	return nil
}

// apply uses server-side apply, and reports whether the owner's entries are now as wanted. It cannot write every claim
// (see refusesAllocation). It also keeps fields that another field manager wrote, such as replaceEntries or an older
// agent that used the driver's name as its field manager.
func (c client) apply(ctx context.Context, config *resourceapply.ResourceClaimApplyConfiguration,
	wanted []resourceapi.AllocatedDeviceStatus, owner Owner) (bool, error) {
	claim, err := c.claims.ResourceClaims(*config.Namespace).ApplyStatus(ctx, config,
		metav1.ApplyOptions{FieldManager: owner.fieldManager(), Force: true})
	if refusesAllocation(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	c.cache.put(claim)
	have, _ := statusesIn(claim.Status.Devices, owner)
	want, _ := statusesIn(wanted, owner)
	return equalStatuses(have, want), nil
}

// configured converts the entries in config to the type that a claim's status uses.
func configured(config *resourceapply.ResourceClaimApplyConfiguration) ([]resourceapi.AllocatedDeviceStatus, error) {
	raw, err := json.Marshal(config.Status)
	if err != nil {
		return nil, fmt.Errorf("encode the entries: %w", err)
	}
	var status resourceapi.ResourceClaimStatus
	if err := json.Unmarshal(raw, &status); err != nil {
		return nil, fmt.Errorf("decode the entries: %w", err)
	}
	return status.Devices, nil
}

// refusesAllocation reports whether err means that server-side apply cannot write this claim. The API server re-encodes
// the claim, which sorts the keys of opaque parameters and removes their whitespace. It then rejects the result as a
// change to the immutable allocation. Such claims are common, because parameters are stored as their author wrote them.
func refusesAllocation(err error) bool {
	var status apierrors.APIStatus
	if !apierrors.IsInvalid(err) || !errors.As(err, &status) || status.Status().Details == nil {
		return false
	}
	return slices.ContainsFunc(status.Status().Details.Causes, func(c metav1.StatusCause) bool {
		return c.Field == "status.allocation" || strings.HasPrefix(c.Field, "status.allocation.")
	})
}

// replaceEntries reads the claim, replaces the owner's entries, and updates the status with optimistic locking. This
// works whichever field manager wrote the entries. It needs a protobuf client, because only protobuf preserves the
// bytes of the opaque parameters.
func (c client) replaceEntries(ctx context.Context, config *resourceapply.ResourceClaimApplyConfiguration,
	wanted []resourceapi.AllocatedDeviceStatus, owner Owner) error {
	claims := c.claims.ResourceClaims(*config.Namespace)
	needsUpdate := func(claim *resourceapi.ResourceClaim) bool {
		return len(wanted) > 0 || slices.ContainsFunc(claim.Status.Devices, owner.owns)
	}
	update := func(claim *resourceapi.ResourceClaim) error {
		claim.Status.Devices = append(slices.DeleteFunc(claim.Status.Devices, owner.owns), wanted...)
		updated, err := claims.UpdateStatus(ctx, claim, metav1.UpdateOptions{FieldManager: owner.fieldManager()})
		if err == nil {
			c.cache.put(updated)
		}
		return err
	}
	if cached := c.cache.get(*config.UID); cached != nil && needsUpdate(cached) {
		if err := update(cached.DeepCopy()); !apierrors.IsConflict(err) {
			return err
		}
	}
	return retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		claim, err := claims.Get(ctx, *config.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if claim.UID != *config.UID {
			return apierrors.NewNotFound(resourceapi.Resource("resourceclaims"), *config.Name)
		}
		if !needsUpdate(claim) {
			return nil // the claim may be on another node by now, and then this node may not write it
		}
		return update(claim)
	})
}

// Owner identifies the entries of one driver and node in a claim's status. The driver alone is not enough, because a
// named claim can move to another node and keep its UID.
type Owner struct {
	Driver string
	Node   string
}

// fieldManager returns the owner's field manager for server-side apply. Each node has its own, so that one node's apply
// does not remove another node's entries.
func (o Owner) fieldManager() string {
	if name := o.Driver + "/" + o.Node; len(name) <= validation.FieldManagerMaxLength {
		return name
	}
	sum := sha256.Sum256([]byte(o.Node))
	return o.Driver + "/" + hex.EncodeToString(sum[:]) // fits: driver names have at most 63 characters
}

// owns reports whether the entry belongs to the owner.
func (o Owner) owns(entry resourceapi.AllocatedDeviceStatus) bool {
	return entry.Driver == o.Driver && o.hasPool(entry.Pool)
}

func (o Owner) hasPool(pool string) bool {
	_, ok := pools.Configured(o.Node, pool)
	return ok
}
