// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
)

// core serves the agent's cache of pods. It has no Nodes, which only some error messages need.
type core struct{ client }

func (c core) Pods(namespace string) corev1client.PodInterface {
	return podClient{client: c.client, isWatcher: namespace == metav1.NamespaceAll}
}

func (core) Nodes() corev1client.NodeInterface { return noNodes{} }

type noNodes struct{ corev1client.NodeInterface }

func (noNodes) Get(_ context.Context, name string, _ metav1.GetOptions) (*corev1.Node, error) {
	return nil, apierrors.NewNotFound(corev1.Resource("nodes"), name)
}

type podClient struct {
	corev1client.PodInterface
	client
	// isWatcher is true for the reflector, which must see no failure: its retries have a jitter that no seed controls.
	isWatcher bool
}

// List returns the node's pods. Its resource version has their UIDs, so that a watch can go on from there.
func (c podClient) List(ctx context.Context, _ metav1.ListOptions) (*corev1.PodList, error) {
	c.patient = c.isWatcher
	list := &corev1.PodList{}
	err := c.request(ctx, "list pods", func() error {
		var uids []string
		for _, p := range c.sim.api.boundPods() {
			list.Items = append(list.Items, *p.object.DeepCopy())
			uids = append(uids, string(p.uid))
		}
		list.ResourceVersion = strings.Join(uids, ",")
		return nil
	})
	return list, err
}

// Watch reports each pod that is bound or deleted, some time later, and not while the API server is unreachable.
func (c podClient) Watch(_ context.Context, options metav1.ListOptions) (watch.Interface, error) {
	reported := sets.New[kubetypes.UID]()
	for uid := range strings.FieldsFuncSeq(options.ResourceVersion, func(r rune) bool { return r == ',' }) {
		reported.Insert(kubetypes.UID(uid))
	}
	api := c.sim.api
	hasNews := func() bool {
		bound := 0
		for uid, p := range api.pods {
			if p.bound && !reported.Has(uid) {
				return true
			}
			if p.bound {
				bound++
			}
		}
		return bound != reported.Len()
	}
	events := watch.NewRaceFreeFake()
	report := func() {
		for _, uid := range sets.List(reported) {
			if api.pods[uid] == nil {
				reported.Delete(uid)
				events.Delete(api.objectOf[uid].DeepCopy())
			}
		}
		for _, p := range api.boundPods() {
			if !reported.Has(p.uid) {
				reported.Insert(p.uid)
				events.Add(p.object.DeepCopy())
			}
		}
	}
	go func() {
		for {
			c.sim.do(&call{process: c.process, key: "await news of pods", poll: true, ready: hasNews})
			c.sim.do(&call{
				process: c.process, key: "watch pods", poll: true, takes: span{time.Millisecond, 500 * time.Millisecond},
				ready: func() bool { return !c.away() }, effect: report,
			})
		}
	}()
	return events, nil
}
