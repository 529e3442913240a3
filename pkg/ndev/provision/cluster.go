// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/pager"
	"k8s.io/client-go/util/retry"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/pause"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

const (
	// createdAnnotation marks an object that [Cluster.Create] has created. Its value is the object's namespace and name,
	// so that it does not mark a user's copy.
	createdAnnotation = "networkdriver.cilium.io/ndev-created"
	// settingsAnnotation holds the [request.settings] of a network.
	settingsAnnotation = "networkdriver.cilium.io/ndev-settings"
	fieldManager       = "kubectl-ndev"
)

var (
	nodeConfigKind    = v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.NodeConfigKind)
	clusterConfigKind = v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.ClusterConfigKind)
	networkKind       = v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.NetworkKind)
	ciliumNodeKind    = v2alpha1.CiliumNodeGroupVersion.WithKind(v2alpha1.CiliumNodeKind)
	addressKind       = v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.AddressKind)
	nodeKind          = corev1.SchemeGroupVersion.WithKind("Node")
	classKind         = resourceapi.SchemeGroupVersion.WithKind("DeviceClass")
	templateKind      = resourceapi.SchemeGroupVersion.WithKind("ResourceClaimTemplate")
	claimKind         = resourceapi.SchemeGroupVersion.WithKind("ResourceClaim")
	sliceKind         = resourceapi.SchemeGroupVersion.WithKind("ResourceSlice")
)

// Cluster creates, changes and deletes networks.
type Cluster struct {
	api      dynamic.Interface
	progress io.Writer
}

// Connect returns a client that reports each step to progress. It does not modify config.
func Connect(config *rest.Config, progress io.Writer) (*Cluster, error) {
	config = rest.CopyConfig(config)
	config.QPS = -1 // Requests are sent one after another.
	api, err := dynamic.NewForConfig(config)
	return &Cluster{api, progress}, err
}

// report prints a line of progress, which may quote the cluster.
func (c *Cluster) report(format string, args ...any) {
	fmt.Fprintln(c.progress, advice.Safe(fmt.Sprintf(format, args...)))
}

func warn(progress io.Writer, warnings []string) {
	for _, warning := range slices.Compact(warnings) {
		fmt.Fprintln(progress, "Warning:", advice.Safe(warning))
	}
}

func (c *Cluster) client(kind schema.GroupVersionKind, namespace string) dynamic.ResourceInterface {
	resource, _ := meta.UnsafeGuessKindToResource(kind) // All kinds of this package have regular plurals.
	return c.api.Resource(resource).Namespace(namespace)
}

// each visits the objects of a kind in all namespaces.
func (c *Cluster) each(ctx context.Context, kind schema.GroupVersionKind, fieldSelector string,
	visit func(*unstructured.Unstructured) error,
) error {
	pages := pager.New(func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return c.client(kind, "").List(ctx, options)
	})
	err := pages.EachListItem(ctx, metav1.ListOptions{FieldSelector: fieldSelector}, func(object runtime.Object) error {
		return visit(object.(*unstructured.Unstructured))
	})
	switch {
	case apierrors.IsNotFound(err):
		return fmt.Errorf("the cluster does not have the kind %s; install the network driver first", kind.Kind)
	case err != nil:
		return fmt.Errorf("list the objects of kind %s: %w", kind.Kind, err)
	}
	return nil
}

// eachAs is [Cluster.each] for objects of type T.
func eachAs[T any](ctx context.Context, c *Cluster, kind schema.GroupVersionKind, fieldSelector string, visit func(*T),
) error {
	return c.each(ctx, kind, fieldSelector, func(object *unstructured.Unstructured) error {
		typed, err := decode[T](object)
		if err == nil {
			visit(typed)
		}
		return err
	})
}

func decode[T any](object *unstructured.Unstructured) (*T, error) {
	typed := new(T)
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, typed); err != nil {
		return nil, fmt.Errorf("read %s: %w", describe(object), err)
	}
	advice.Confine(typed)
	return typed, nil
}

// get returns nil if the object does not exist.
func (c *Cluster) get(ctx context.Context, kind schema.GroupVersionKind, namespace, name string,
) (*unstructured.Unstructured, error) {
	object, err := c.client(kind, namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return object, err
}

// write creates an object, or updates one that has a resource version. Strict validation keeps an older CRD from
// dropping a field.
func (c *Cluster) write(ctx context.Context, object *unstructured.Unstructured, dryRun bool,
) (written *unstructured.Unstructured, err error) {
	options := metav1.CreateOptions{FieldManager: fieldManager, FieldValidation: metav1.FieldValidationStrict}
	if dryRun {
		options.DryRun = []string{metav1.DryRunAll}
	}
	client := c.client(object.GroupVersionKind(), object.GetNamespace())
	if object.GetResourceVersion() == "" {
		written, err = client.Create(ctx, object, options)
	} else {
		written, err = client.Update(ctx, object, metav1.UpdateOptions(options))
	}
	if err != nil && strings.Contains(err.Error(), "unknown field") {
		err = fmt.Errorf("%w; upgrade the driver and its CRDs to the version of kubectl-ndev", err)
	}
	if err != nil {
		return nil, fmt.Errorf("write %s: %w", describe(object), err)
	}
	return written, nil
}

// delete deletes an object, unless it has changed since it was read.
func (c *Cluster) delete(ctx context.Context, object *unstructured.Unstructured, dryRun bool) error {
	options := metav1.NewRVDeletionPrecondition(object.GetResourceVersion())
	verb := "Deleted"
	if dryRun {
		verb, options.DryRun = "Would delete", []string{metav1.DryRunAll}
	}
	err := c.client(object.GroupVersionKind(), object.GetNamespace()).Delete(ctx, object.GetName(), *options)
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete %s: %w", describe(object), err)
	}
	if !dryRun && len(object.GetFinalizers()) > 0 {
		if left, err := c.awaitFinalizers(ctx, object); err != nil || left != nil {
			c.report("Started to delete %s, which stays until its finalizers are removed.", describe(object))
			return err
		}
	}
	c.report("%s %s.", verb, describe(object))
	return nil
}

// awaitFinalizers waits briefly for a deleted object. It returns nil once the object is gone.
func (c *Cluster) awaitFinalizers(ctx context.Context, object *unstructured.Unstructured,
) (*unstructured.Unstructured, error) {
	for deadline := time.Now().Add(cleanUpWait); ; {
		left, err := c.get(ctx, object.GroupVersionKind(), object.GetNamespace(), object.GetName())
		switch {
		case err != nil || left == nil || left.GetUID() != object.GetUID():
			return nil, err
		case time.Now().After(deadline):
			return left, nil
		case !pause.For(ctx, pollInterval(1)):
			return nil, context.Cause(ctx)
		}
	}
}

// modify passes the current version of an object to change, or nil if it does not exist. It repeats that if change loses
// a race with another writer, such as an agent that writes its status.
func (c *Cluster) modify(ctx context.Context, object *unstructured.Unstructured,
	change func(current *unstructured.Unstructured) error,
) error {
	lostRace := func(err error) bool { return apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) }
	return retry.OnError(retry.DefaultBackoff, lostRace, func() error {
		current, err := c.get(ctx, object.GroupVersionKind(), object.GetNamespace(), object.GetName())
		if err != nil {
			return fmt.Errorf("read %s: %w", describe(object), err)
		}
		return change(current)
	})
}

// readConfigs returns a state without nodes.
func (c *Cluster) readConfigs(ctx context.Context) (*state, error) {
	s := &state{nodes: map[string]labels.Set{}, reported: map[string]*nodeConfig{}}
	for _, kind := range []schema.GroupVersionKind{clusterConfigKind, nodeConfigKind} {
		err := c.each(ctx, kind, "", func(object *unstructured.Unstructured) (err error) {
			if config := decodeConfig(object); !config.isGenerated() {
				s.configs = append(s.configs, config)
			}
			if kind == nodeConfigKind {
				s.reported[object.GetName()], err = decode[nodeConfig](object)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return s, eachAs(ctx, c, networkKind, "", func(n *v2alpha1.CiliumNetworkDriverNetwork) {
		s.networks = append(s.networks, *n)
	})
}

func (c *Cluster) readState(ctx context.Context) (*state, error) {
	s, err := c.readConfigs(ctx)
	if err != nil {
		return nil, err
	}
	s.addresses = map[netip.Addr]string{}
	err = eachAs(ctx, c, nodeKind, "", func(node *corev1.Node) {
		for _, a := range node.Status.Addresses {
			if addr, err := netip.ParseAddr(a.Address); err == nil {
				s.addresses[addr] = node.Name
			}
		}
	})
	if apierrors.IsForbidden(err) {
		c.report("You may not list Nodes, so the command cannot compare subnets with their addresses.")
	} else if err != nil {
		return nil, err
	}
	return s, c.each(ctx, ciliumNodeKind, "", func(node *unstructured.Unstructured) error {
		s.nodes[node.GetName()] = node.GetLabels()
		return nil
	})
}

// describe names an object as the manual does, such as "NodeConfig node1".
func describe(object *unstructured.Unstructured) string {
	return strings.TrimPrefix(object.GetKind(), "CiliumNetworkDriver") + " " + keyOf(object)
}

func keyOf(object metav1.Object) string { return path.Join(object.GetNamespace(), object.GetName()) }

func wasCreatedHere(object metav1.Object) bool {
	return object.GetAnnotations()[createdAnnotation] == keyOf(object)
}

func annotate(object *unstructured.Unstructured, key, value string) {
	object.SetAnnotations(labels.Merge(object.GetAnnotations(), labels.Set{key: value}))
}
