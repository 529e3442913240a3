// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/managedby"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// cleanUpWait limits the wait for finalizers.
const cleanUpWait = 15 * time.Second

// DeleteOptions are those of "kubectl delete".
type DeleteOptions struct {
	// DryRun makes the API server check the changes without storing them.
	DryRun         bool
	IgnoreNotFound bool
	// FreeAddresses also deletes the addresses that the network retains.
	FreeAddresses bool
}

// Delete deletes a network. It refuses while pods use the network.
func (c *Cluster) Delete(ctx context.Context, name string, o DeleteOptions) error {
	if err := checkName(name); err != nil {
		return err
	}
	var objects []*unstructured.Unstructured
	var n *network // It stays nil if only retained addresses are left.
	stored, err := c.get(ctx, networkKind, "", name)
	if err == nil && stored != nil {
		objects = append(objects, stored)
		n, err = decode(stored)
	}
	if err == nil && o.FreeAddresses {
		objects, err = c.withRetained(ctx, objects, name)
	}
	switch {
	case err != nil, len(objects) == 0 && o.IgnoreNotFound:
		return err
	case len(objects) == 0:
		return errNoNetwork(name)
	case n != nil && managedby.Of(n) != "":
		return fmt.Errorf("%s manages the network %s and would create it again; remove its source", managedby.Of(n), name)
	}
	if users, err := c.usersOf(ctx, name, n); err != nil {
		return err
	} else if len(users) > 0 {
		return fmt.Errorf("the network %s is in use; first delete %s", name, advice.Some(users))
	}
	for _, object := range objects {
		if err := c.delete(ctx, object, o.DryRun); err != nil {
			return err
		}
	}
	if n == nil {
		return nil
	}
	if isOfEarlierRelease(n) {
		c.report("The network is from kubectl-ndev 0.10.0 or earlier, so the DeviceClass %s and the claim templates "+
			"named %s may stay. Delete them yourself.", blueprint.ClassName(name), name)
	}
	if pools := n.Spec.AllowedPools(); n.Spec.Device == nil && len(pools) > 0 {
		c.report(`The pool %s stays in its config ("kubectl get ndcc,ndnc"). Remove it there if nothing else uses it.`,
			advice.Some(pools))
	}
	if n.Spec.KeepFor() > 0 && !o.FreeAddresses {
		c.report(`Its retained addresses stay for now. To free them, run "kubectl ndev delete %s --free-addresses".`, name)
	}
	if pf := fixedFlagsOf(n)["sriov"]; pf != "" {
		c.report("Any VFs of %s stay on the nodes.", pf)
	}
	return nil
}

// withRetained adds the addresses that no pod has. Their versions keep one that a pod takes meanwhile from being deleted.
func (c *Cluster) withRetained(ctx context.Context, objects []*unstructured.Unstructured, network string,
) ([]*unstructured.Unstructured, error) {
	err := c.read.AddressesOf(ctx, network, func(a *v2alpha1.CiliumNetworkDriverAddress) {
		if a.Spec.State == v2alpha1.AddressReleased {
			object := &unstructured.Unstructured{}
			object.SetGroupVersionKind(v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.AddressKind))
			object.SetName(a.Name)
			object.SetUID(a.UID)
			object.SetResourceVersion(a.ResourceVersion)
			objects = append(objects, object)
		}
	})
	return objects, err
}
