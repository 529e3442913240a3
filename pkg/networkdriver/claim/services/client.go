// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/cilium/hive/cell"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/client"
)

// Client implements [Objects]. It has a rate limit of its own, so that a burst of pods cannot delay a move.
type Client struct {
	log *slog.Logger
	// watches shares the agent's HTTP/2 connection, which lasts for up to 45 seconds after its API server has died with
	// the holder's node. requests uses HTTP/1.1, so that the attempt after a timeout connects again.
	watches, requests rest.Interface
}

// NewClient returns a client for the API server in config.
func NewClient(log *slog.Logger, config *rest.Config) (*Client, error) {
	config = client.WithPriority(config)
	watches, _, watchesErr := client.NewCustom(config)
	config.NextProtos = []string{"http/1.1"}
	requests, _, requestsErr := client.NewCustom(config)
	if err := errors.Join(watchesErr, requestsErr); err != nil {
		return nil, fmt.Errorf("create the client for the addresses of Services: %w", err)
	}
	return &Client{log: log, watches: watches, requests: requests}, nil
}

// Follow implements [Objects].
func (c *Client) Follow(ctx context.Context, name string, changed func(*address)) {
	requests := cache.NewFilteredListWatchFromClient(c.watches, v2alpha1.AddressResource, metav1.NamespaceAll,
		func(*metav1.ListOptions) {})
	follower := client.Follower[*address]{
		Logger: c.log.With("addressObject", name), What: "the address of a Service", Name: name, Changed: changed,
		Resource:    v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.AddressResource).GroupResource(),
		ListWatcher: client.ListWatcher{List: requests.ListWithContext, Watch: requests.WatchWithContext},
	}
	unread, _ := cell.NewSimpleHealth() // The follower logs its failures, and the agent's other watches report them.
	_ = follower.Run(ctx, unread)       // It never fails.
}

// Get implements [Objects].
func (c *Client) Get(ctx context.Context, name string) (*address, error) {
	object := &address{}
	err := c.requests.Get().Resource(v2alpha1.AddressResource).Name(name).Do(ctx).Into(object)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return object, err
}

// UpdateStatus implements [Objects].
func (c *Client) UpdateStatus(ctx context.Context, object *address) (*address, error) {
	updated := &address{}
	request := c.requests.Put().Resource(v2alpha1.AddressResource).Name(object.Name).SubResource("status")
	return updated, request.Body(object).Do(ctx).Into(updated)
}
