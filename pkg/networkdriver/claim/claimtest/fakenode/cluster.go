// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fakenode

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
)

var errNoAPI = errors.New("the test has no API server")

// cluster is IPAM's access to pods and nodes. It can read none.
type cluster struct{}

func (cluster) Pods(string) corev1client.PodInterface { return pods{} }
func (cluster) Nodes() corev1client.NodeInterface     { return nodes{} }

type pods struct{ corev1client.PodInterface }

func (pods) List(context.Context, metav1.ListOptions) (*corev1.PodList, error) { return nil, errNoAPI }

type nodes struct{ corev1client.NodeInterface }

func (nodes) Get(context.Context, string, metav1.GetOptions) (*corev1.Node, error) {
	return nil, errNoAPI
}
