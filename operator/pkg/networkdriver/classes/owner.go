// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package classes

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/problem"
)

// obstacle is an object that is in the way. A watch reports its end, so it needs no retry.
type obstacle string

func (o obstacle) Error() string { return string(o) }

var (
	errDiffers = obstacle(problem.Sprintf("it exists and is not this network's, and it differs from what the " +
		"network needs").
		Fix("delete it, and the operator creates its own"))
	errLimitTaken  = obstacle(problem.Sprintf("so this network's class does not get it").Fix("remove it there"))
	errTerminating = obstacle(problem.Sprintf("it is being deleted").Fix("remove its finalizers"))
)

var errChanged = errors.New("the network has changed")

// isRefusal reports whether the API server has refused a write.
func isRefusal(err error) bool {
	_, isObstacle := errors.AsType[obstacle](err)
	return err != nil && !isObstacle
}

// isStale reports whether an error only means that the cache is behind.
func isStale(err error) bool {
	return apierrors.IsAlreadyExists(err) || apierrors.IsConflict(err) || apierrors.IsNotFound(err) ||
		apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) || errors.Is(err, errChanged)
}

// owner writes the objects of one network. A network that does not exist has only a name.
type owner struct {
	client client.Client
	// live reads from the API server.
	live    client.Reader
	network *network
}

// keepOrDelete deletes an object of this network that is unwanted or unusable, or one of a previous network with its
// name. It returns an error if an object that it cannot delete is in the way of a wanted one.
func (w owner) keepOrDelete(ctx context.Context, o client.Object, isWanted, isUsable bool) (kept bool, _ error) {
	switch uid := ownerOf(o, w.network.Name); {
	case uid == "" && isWanted && !isUsable:
		return true, errDiffers
	case o.GetDeletionTimestamp() != nil && isWanted:
		return true, errTerminating
	case uid == "", o.GetDeletionTimestamp() != nil, uid == w.network.UID && isWanted && isUsable:
		return true, nil
	}
	return false, w.client.Delete(ctx, o,
		client.Preconditions{UID: new(o.GetUID()), ResourceVersion: new(o.GetResourceVersion())})
}

// create first checks the cached network. Whoever deletes or narrows a network and then deletes its objects must not
// see them return, and the caches can get those events in either order.
func (w owner) create(ctx context.Context, o client.Object) error {
	// The operator's role allows list, but not get.
	now := &v2alpha1.CiliumNetworkDriverNetworkList{}
	if err := w.live.List(ctx, now, client.MatchingFields{metav1.ObjectNameField: w.network.Name}); err != nil {
		return err
	}
	if len(now.Items) == 0 || now.Items[0].UID != w.network.UID || now.Items[0].Generation != w.network.Generation {
		return errChanged
	}
	o.SetOwnerReferences([]metav1.OwnerReference{{
		APIVersion: v2alpha1.SchemeGroupVersion.String(), Kind: v2alpha1.NetworkKind,
		Name: w.network.Name, UID: w.network.UID, Controller: new(true),
	}})
	return w.client.Create(ctx, o)
}

// ownerOf returns the UID of the object's owner if that is a network with this name, and otherwise "".
func ownerOf(o client.Object, network string) types.UID {
	owner := metav1.GetControllerOfNoCopy(o)
	if owner == nil || owner.Kind != v2alpha1.NetworkKind || owner.Name != network {
		return ""
	}
	return owner.UID
}
