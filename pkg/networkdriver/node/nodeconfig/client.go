// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package nodeconfig connects the agent to the CiliumNetworkDriverNodeConfig that is named after its node. A [Watcher]
// delivers changes of the spec, and a [StatusWriter] writes the agent's status. [NodeWatcher] watches the Node itself.
//
// The load on the API server does not grow with the cluster. The watch selects a single name. The status is written
// only when it changes, at a limited rate, and without reading it first.
package nodeconfig

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/crdschema"
)

// errReplaced means that the object was deleted and recreated with the same name.
var errReplaced = errors.New("the object was recreated under the same name")

// errForeignCRD means that the object exists but has no status subresource.
var errForeignCRD = errors.New("the NodeConfig CRD has no status subresource; " + crdschema.Repair)

// fieldManager owns the status fields that StatusWriter sets.
const fieldManager = "cilium-network-driver-agent"

// Client reads and writes node configs.
type Client struct {
	rest   rest.Interface
	params runtime.ParameterCodec
}

// NewClient returns a client for the API server of config, which is not
// changed.
func NewClient(config *rest.Config) (*Client, error) {
	custom, params, err := client.NewCustom(config)
	if err != nil {
		return nil, fmt.Errorf("create the NodeConfig client: %w", err)
	}
	return &Client{rest: custom, params: params}, nil
}

func (c *Client) list(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
	list := &v2alpha1.CiliumNetworkDriverNodeConfigList{}
	err := c.rest.Get().
		Resource(v2alpha1.NodeConfigResource).
		VersionedParams(&options, c.params).
		Do(ctx).
		Into(list)
	return list, err
}

func (c *Client) watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	options.Watch = true
	return c.rest.Get().
		Resource(v2alpha1.NodeConfigResource).
		VersionedParams(&options, c.params).
		Watch(ctx)
}

// writeStatus replaces the status of the object with the given name and UID. If the object was recreated, it returns
// errReplaced. It uses a JSON patch, because server-side apply ignores the UID when it writes a status.
func (c *Client) writeStatus(ctx context.Context, name string, uid types.UID, status *v2alpha1.CiliumNetworkDriverNodeConfigStatus) error {
	body, err := json.Marshal([]map[string]any{
		{"op": "test", "path": "/metadata/uid", "value": uid},
		{"op": "add", "path": "/status", "value": status},
	})
	if err != nil {
		return err
	}
	err = c.rest.Patch(types.JSONPatchType).
		Resource(v2alpha1.NodeConfigResource).
		Name(name).
		SubResource("status").
		VersionedParams(&metav1.PatchOptions{FieldManager: fieldManager}, c.params).
		Body(body).
		Do(ctx).
		Error()
	if client.IsPatchTestFailed(err) {
		return errReplaced
	}
	if apierrors.IsNotFound(err) && c.exists(ctx, name, uid) {
		return errForeignCRD
	}
	return err
}

// exists reports whether the object is known to exist. It uses a list request, because the agent has no RBAC permission
// to get NodeConfigs.
func (c *Client) exists(ctx context.Context, name string, uid types.UID) bool {
	found, err := c.list(ctx, metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("metadata.name", name).String()})
	return err == nil && slices.ContainsFunc(found.(*v2alpha1.CiliumNetworkDriverNodeConfigList).Items,
		func(config v2alpha1.CiliumNetworkDriverNodeConfig) bool { return config.UID == uid })
}
