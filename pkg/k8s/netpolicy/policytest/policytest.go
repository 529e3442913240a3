// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package policytest builds MultiNetworkPolicies and pods for tests.
package policytest

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// Object returns a policy for the networks. spec is a YAML flow mapping without its outer braces.
func Object(tb testing.TB, namespace, name, networks, spec string) *unstructured.Unstructured {
	tb.Helper()
	object := &unstructured.Unstructured{}
	require.NoError(tb, yaml.Unmarshal([]byte("spec: {"+spec+"}"), &object.Object), spec)
	object.SetGroupVersionKind(netpolicy.Kind)
	object.SetNamespace(namespace)
	object.SetName(name)
	object.SetAnnotations(map[string]string{netpolicy.ForAnnotation: networks})
	return object
}

// Annotated returns a pod whose networks annotation has this value.
func Annotated(networks string) netpolicy.Pod {
	pod := &corev1.Pod{}
	pod.Annotations = map[string]string{multus.NetworksAnnotation: networks}
	return netpolicy.PodOf(pod)
}
