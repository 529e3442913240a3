// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

const (
	// createdAnnotation marks a network for which release 0.10.0 or an earlier one has written a class and templates
	// itself. It has the network's name, so that it does not mark a user's copy.
	createdAnnotation = "networkdriver.cilium.io/ndev-created"
	fieldManager      = "kubectl-ndev"
)

type (
	network    = v2alpha1.CiliumNetworkDriverNetwork
	nodeConfig = v2alpha1.CiliumNetworkDriverNodeConfig
)

var networkKind = v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.NetworkKind)

// Cluster creates, changes and deletes networks.
type Cluster struct {
	api      dynamic.Interface
	read     *reader.Reader
	progress io.Writer
}

// Connect returns a client that reports each step to progress. It does not modify config.
func Connect(config *rest.Config, progress io.Writer) (*Cluster, error) {
	config = rest.CopyConfig(config)
	config.QPS = -1 // Requests are sent one after another.
	api, err := dynamic.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	read, err := reader.Connect(config, fieldManager)
	return &Cluster{api, read, progress}, err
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

func decode(object *unstructured.Unstructured) (*network, error) {
	typed := &network{}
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

// delete deletes an object, unless another has taken its name.
func (c *Cluster) delete(ctx context.Context, object *unstructured.Unstructured, dryRun bool) error {
	options := metav1.NewPreconditionDeleteOptions(string(object.GetUID()))
	if object.GetKind() == v2alpha1.AddressKind { // A pod takes a retained address by updating it.
		options.Preconditions.ResourceVersion = new(object.GetResourceVersion())
	}
	verb := "Deleted"
	if dryRun {
		verb = "Would delete"
		options.DryRun = []string{metav1.DryRunAll}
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
		case !concurrency.Sleep(ctx, pollInterval(1)):
			return nil, context.Cause(ctx)
		}
	}
}

// state reads each kind of object at most once, and only if a check needs it.
type state struct {
	// networks has the oldest first.
	networks func() ([]network, error)
	configs  func() (map[string]*nodeConfig, error)
	// addresses maps each address of a Node to its name.
	addresses func() map[netip.Addr]string
	// ranges has as much of the cluster's ranges as the caller may read.
	ranges func() clusterranges.Exact
}

func (c *Cluster) newState(ctx context.Context) *state {
	sources := &clusterranges.Sources{}
	s := &state{
		networks: sync.OnceValues(func() (all []network, _ error) {
			err := c.read.Networks(ctx, func(n *network) { all = append(all, *n) })
			slices.SortStableFunc(all, func(a, b network) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
			return all, err
		}),
		configs: sync.OnceValues(func() (map[string]*nodeConfig, error) { return c.readConfigs(ctx) }),
		addresses: sync.OnceValue(func() map[netip.Addr]string {
			names := map[netip.Addr]string{}
			err := c.read.Nodes(ctx, "", func(node *corev1.Node) {
				sources.AddNode(node)
				for _, a := range node.Status.Addresses {
					if addr, err := netip.ParseAddr(a.Address); err == nil {
						names[addr] = node.Name
					}
				}
			})
			if err != nil {
				c.report("The command cannot compare subnets with the addresses of the nodes: %v.", err)
			}
			return names
		}),
	}
	s.ranges = sync.OnceValue(func() clusterranges.Exact {
		if len(s.addresses()) == 0 { // The nodes' own LAN would look like an overlap.
			return clusterranges.Exact{}
		}
		exact, err := c.read.ClusterRanges(ctx, sources)
		if err != nil {
			c.report("The command cannot compare subnets with all of the cluster's ranges: %v.", err)
		}
		return exact
	})
	return s
}

func (c *Cluster) readConfigs(ctx context.Context) (map[string]*nodeConfig, error) {
	configs := map[string]*nodeConfig{}
	return configs, c.read.NodeConfigs(ctx, "", func(n *nodeConfig) { configs[n.Name] = n })
}

// describe names an object as the manual does, such as "Network lan".
func describe(object *unstructured.Unstructured) string {
	return strings.TrimPrefix(object.GetKind(), "CiliumNetworkDriver") + " " + keyOf(object)
}

func keyOf(object metav1.Object) string { return path.Join(object.GetNamespace(), object.GetName()) }

func isOfEarlierRelease(object metav1.Object) bool {
	return object.GetAnnotations()[createdAnnotation] == keyOf(object)
}
