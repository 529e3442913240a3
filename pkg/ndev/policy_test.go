// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"cmp"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy/policytest"
)

func policyCluster(t *testing.T) *fakeAPI {
	api := newFakeAPI(t, os.DevNull)
	add := func(resource, kind string, object runtime.Object) {
		content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
		require.NoError(t, err)
		content["apiVersion"] = "v1"
		content["kind"] = kind
		api.objects[resource] = append(api.objects[resource], &unstructured.Unstructured{Object: content})
	}
	for name, address := range map[string]string{"app": "192.0.2.1/24", "db": "192.0.2.2/24", "far": "192.0.2.3/24"} {
		network := cmp.Or(map[string]string{"far": "green"}[name], "blue")
		meta := metav1.ObjectMeta{Name: name, UID: kubetypes.UID(name), Labels: map[string]string{"team": name}}
		add("namespaces", "Namespace", &corev1.Namespace{ObjectMeta: meta})
		meta.Namespace = name
		pod := &corev1.Pod{ObjectMeta: meta}
		pod.Spec.Containers = []corev1.Container{{Ports: []corev1.ContainerPort{{Name: "sql", ContainerPort: 5432}}}}
		add("pods", "Pod", pod)
		add("resourceclaims", "ResourceClaim", &resourceapi.ResourceClaim{ObjectMeta: meta,
			Status: statustest.Status(t, pod, statustest.Device{
				Request: "net", Network: network, Interface: "net1", Allocated: []string{address},
				Policy: &v2alpha1.PolicyEnforcement{},
			})})
	}
	red := &v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: "red"}}
	red.Spec.Policy = &v2alpha1.PolicyEnforcement{Attachments: []string{"far/green"}}
	add(v2alpha1.NetworkResource, v2alpha1.NetworkKind, red)
	green := &v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: "green"}}
	green.Spec.NamespaceSelector = &v2alpha1.LabelSelector{}
	add(v2alpha1.NetworkResource, v2alpha1.NetworkKind, green)
	api.objects["multi-networkpolicies"] = []*unstructured.Unstructured{
		policytest.Object(t, "db", "wide", "blue,green", "ingress: [{ports: [{port: 81}], from: [{namespaceSelector: {}}]}, "+
			"{ports: [{port: 82}], from: [{namespaceSelector: {}}]}]"),
		policytest.Object(t, "far", "shadowed", "green", ""),
		policytest.Object(t, "db", "closed", "blue", "policyTypes: [Ingress, Egress]"),
		policytest.Object(t, "db", "other", "red", "ingress: [{}]"),
		policytest.Object(t, "db", "sql", "blue", "ingress: [{ports: [{port: sql}], "+
			"from: [{namespaceSelector: {matchLabels: {team: app}}}, {ipBlock: {cidr: 10.0.0.0/8}}]}]"),
	}
	return api
}

func TestPolicyWithoutCRD(t *testing.T) {
	api := policyCluster(t)
	api.unknown = "multi-networkpolicies"
	require.Contains(t, api.textOf("policy app/app db/db 80"),
		"ingress  allowed: the cluster has no CRD for MultiNetworkPolicy")
}

func TestPolicyCommand(t *testing.T) {
	api := policyCluster(t)
	for _, c := range []struct {
		from, to, port, denied, want string
		allowed                      bool
	}{
		{"app/app", "db/db", "sql", "", "192.0.2.1 (app/app) -> 192.0.2.2 (db/db) on network blue: allowed\n" +
			"  egress   allowed: no policy isolates the pod\n  ingress  allowed: a rule matches (db/sql)\n", true},
		{"app/app", "db/db", "5432/udp", "", "no rule matches (db/closed, db/sql, db/wide)", false},
		{"app/app", "db/db", "81", "", "rule: spec.ingress[0] of db/wide", true},
		{"app/app", "db/db", "82", "", "rule: spec.ingress[1] of db/wide", true},
		{"app/app", "db/db", "80", "", "nearest miss: spec.ingress[0] of db/sql allows this peer, but only on 5432/TCP", false},
		{"192.0.2.9", "db/db", "5432", "", "nearest miss: spec.ingress[0] of db/sql allows this port, but only for other peers", false},
		{"app/app", "192.0.2.2", "80", "", "192.0.2.2 (db/db) on network blue: denied", false},
		{"192.0.2.1", "192.0.2.2", "sql", "", "a rule matches (db/sql)", true},
		{"app/app", "192.0.2.9", "80", "", "no pod has the address", true},
		{"far/far", "db/db", "81", "", "from network green to network blue: allowed", true},
		{"far/far", "db/db", "5432", "", "from network green to network blue: denied", false},
		{"app/app", "far/far", "80", "", "ingress  allowed: no policy isolates the pod", true},
		{"app/app", "far/far", "80", v2alpha1.NetworkResource, "as far as the pods' claims show", false},
		{"db/db", "app/app", "80", "", "egress   denied", false},
		{"db/db", "app/app", "80", "", "network policy denies the connection", false},
		{"app/app", "db/db", "5432", "namespaces", "no path is known to be allowed", false},
		{"10.1.1.1", "db/db", "5432", "", "a rule matches (db/sql)", true},
		{"app/app", "db/db", "5432", "namespaces", "unknown: you may not read the labels of namespace app", false},
		{"app/app", "db/db", "5432", "multi-networkpolicies", "unknown: you may not list", false},
		{"app/app", "db/db", "5432", "pods", "read pod app/app", false},
		{"app/app", "db/db", "65536", "", "neither in 1..65535", false},
		{"app/app", "2001:db8::1", "80", "", "no addresses of one IP family", false},
	} {
		api.denied = map[string]bool{c.denied: true}
		stdout, stderr, err := api.run("policy", c.from, c.to, c.port)
		require.Contains(t, stdout+stderr, c.want)
		require.Equal(t, c.allowed, err == nil, c)
	}
	stdout, _, err := api.run("policy", "app", "db/db", "sql", "-n", "app", "-o", "jsonpath={.paths[0].ingress.policies}")
	require.NoError(t, err)
	require.JSONEq(t, `["db/sql"]`, stdout)
}

// TestPolicyCommand has the control, in which the network admits every namespace.
func TestPolicyCommandOnClosedNetwork(t *testing.T) {
	api := policyCluster(t)
	require.NoError(t, unstructured.SetNestedField(api.objects[v2alpha1.NetworkResource][1].Object, "far",
		"spec", "namespaceSelector", "matchLabels", "team"))
	stdout, _, _ := api.run("policy", "far/far", "db/db", "81")
	require.Contains(t, stdout, "from network green to network blue: denied")
}

func TestPolicyCommandWithinOneNamespace(t *testing.T) {
	api := policyCluster(t)
	api.denied = map[string]bool{"resourceclaims in all namespaces": true}
	stdout, _, err := api.run("policy", "app/app", "192.0.2.2", "80")
	require.ErrorContains(t, err, "no path is known to be allowed")
	require.Contains(t, stdout, "the address may belong to a pod")
	stdout, _, err = api.run("policy", "db/db", "192.0.2.2", "80")
	require.NoError(t, err)
	require.Contains(t, stdout, "a pod can always reach itself")
}
