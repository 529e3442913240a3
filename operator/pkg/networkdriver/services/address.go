// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"context"
	"errors"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/cache"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/services/addresses"
	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
)

const (
	reasonAddressMoved   = "AddressMoved"
	reasonAddressRefused = "AddressRefused"
)

// addressKeeper keeps the addresses of Services. [addresses.Controller] implements it.
type addressKeeper interface {
	Watch(ctx context.Context, changed func(cache.ObjectName)) error
	Sync(ctx context.Context, name cache.ObjectName, service addresses.Service) (addresses.Result, error)
	LastTarget(ctx context.Context, name cache.ObjectName) (network string, _ labels.Selector, _ error)
}

// syncAddress brings the Service's own addresses up to date, and reports on them.
func (c *controller) syncAddress(ctx context.Context, service *corev1.Service, t target, watch *namespaceWatch) error {
	name := cache.MetaObjectToName(service)
	result, err := c.addresses.Sync(ctx, name, addresses.Service{
		Requested: service.Annotations[serviceaddress.Annotation], Network: t.network, Selector: t.selector,
		Pods: watch.podsWithDevices,
	})
	for _, move := range result.Moves {
		c.events.Event(service, corev1.EventTypeNormal, reasonAddressMoved, move)
	}
	if result.Warning != "" {
		c.warnWhileItHolds(service, reasonAddressRefused, result.Warning)
	}
	c.syncAgain(name, result.Again)
	return err
}

// syncInvalid is for a Service that gets no endpoints.
func (c *controller) syncInvalid(ctx context.Context, service *corev1.Service, slices []*discoveryv1.EndpointSlice) error {
	name := cache.MetaObjectToName(service)
	network, selector, err := c.addresses.LastTarget(ctx, name)
	if err != nil {
		return err
	}
	if selector == nil || service.Annotations[serviceaddress.Annotation] == "" {
		return errors.Join(c.releaseAddress(ctx, name), c.remove(ctx, name, slices))
	}
	last := target{network, selector}
	watch, err := c.watch(ctx, name, last)
	if err == nil && watch.synced() {
		err = c.syncAddress(ctx, service, last, watch)
	}
	return errors.Join(err, c.deleteSlices(ctx, name, slices))
}

// releaseAddress frees the addresses of a Service that is deleted, or has lost its annotations.
func (c *controller) releaseAddress(ctx context.Context, name cache.ObjectName) error {
	result, err := c.addresses.Sync(ctx, name, addresses.Service{})
	c.syncAgain(name, result.Again)
	return err
}

func (c *controller) syncAgain(name cache.ObjectName, at time.Time) {
	if !at.IsZero() {
		c.queue.AddAfter(name, time.Until(at))
	}
}

// spamKey gives each reason its own rate limit for events, and each move too. A standing warning would otherwise use
// up the limit of its Service.
func spamKey(event *corev1.Event) string {
	key := []string{string(event.InvolvedObject.UID), event.Reason}
	if event.Reason == reasonAddressMoved {
		key = append(key, event.Message)
	}
	return strings.Join(key, " ")
}
