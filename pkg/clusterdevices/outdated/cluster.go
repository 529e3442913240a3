// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package outdated

import (
	"context"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
)

// Cluster reads each object at most once, and only if a comparison needs it. A map is nil if the caller may not read
// its object.
type Cluster struct {
	// OfNamespace and OfNode return labels.
	OfNamespace, OfNode func(name string) labels.Set
	// Config returns nil for a node whose config is unknown.
	Config func(node string) *v2alpha1.CiliumNetworkDriverNodeConfig
	// Class returns nil for a class that does not exist.
	Class func(name string) (_ *resourceapi.DeviceClass, wasRead bool)
	// Pod takes NAMESPACE/NAME, and returns nil for a pod that is unknown.
	Pod func(key string) *corev1.Pod
}

// ReadCluster returns a Cluster that calls failed for the first object of each kind that it cannot read, and reads no
// further one of that kind.
func ReadCluster(ctx context.Context, read *reader.Reader, failed func(what string, err error)) Cluster {
	classes := cached("the device classes", failed, func(name string) (map[string]*resourceapi.DeviceClass, error) {
		class, err := read.Kube.ResourceV1().DeviceClasses().Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			class = nil
		} else if err != nil {
			return nil, err
		}
		return map[string]*resourceapi.DeviceClass{name: class}, nil
	})
	return Cluster{
		OfNamespace: cached("the labels of the pod's namespace", failed, func(name string) (labels.Set, error) {
			namespace, err := read.Kube.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
			if err != nil {
				return nil, err
			}
			return labels.Merge(namespace.Labels, nil), nil
		}),
		OfNode: cached("the labels of the pod's node", failed, func(name string) (set labels.Set, _ error) {
			err := read.NodeLabels(ctx, name, func(_ string, found labels.Set) { set = found })
			return set, err
		}),
		Config: cached("the driver on the pod's node", failed,
			func(node string) (config *v2alpha1.CiliumNetworkDriverNodeConfig, _ error) {
				err := read.NodeConfigs(ctx, node, func(found *v2alpha1.CiliumNetworkDriverNodeConfig) { config = found })
				return config, err
			}),
		Pod: cached("the network's pods", failed, func(key string) (*corev1.Pod, error) {
			namespace, name, _ := strings.Cut(key, "/")
			pod, err := read.Kube.CoreV1().Pods(namespace).Get(ctx, name, metav1.GetOptions{})
			if apierrors.IsNotFound(err) {
				return nil, nil
			} else if err != nil {
				return nil, err
			}
			return pod, nil
		}),
		Class: func(name string) (*resourceapi.DeviceClass, bool) {
			class, wasRead := classes(name)[name]
			return class, wasRead
		},
	}
}

func cached[T any](what string, failed func(string, error), get func(name string) (T, error)) func(string) T {
	known := map[string]T{}
	hasFailed := false
	return func(name string) T {
		if _, found := known[name]; !found && !hasFailed {
			value, err := get(name)
			known[name] = value
			hasFailed = err != nil
			if hasFailed {
				failed(what, err)
			}
		}
		return known[name]
	}
}
