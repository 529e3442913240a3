// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	admissionv1 "k8s.io/api/admission/v1"
	registrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

func TestGuardRefusesWhatTheMutatorMissed(t *testing.T) {
	g := guard{runsMultus: func(context.Context) bool { return false }}
	m := mutator{objects: fakeObjects(t)}
	pod := newPod("pod", "storage", 0)
	for _, change := range []func(){
		func() {},
		func() { pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{Name: "sidecar"}) },
		func() { pod.Annotations[multus.NetworksAnnotation] = "plain" },
		func() { delete(pod.Annotations, multus.NetworksAnnotation) },
	} {
		change()
		require.False(t, g.isComplete(t.Context(), pod, "red"))
		_, err := m.mutate(t.Context(), pod, "red")
		require.NoError(t, err)
		require.True(t, g.isComplete(t.Context(), pod, "red"))
	}
}

func (c cluster) mutatorConfig(t *testing.T) registrationv1.WebhookClientConfig {
	configuration := &registrationv1.MutatingWebhookConfiguration{}
	require.NoError(t, c.Get(t.Context(), client.ObjectKey{Name: objectName}, configuration))
	return configuration.Webhooks[0].ClientConfig
}

// testCallers calls the test's own webhook directly, with and without the secret path.
func (c cluster) testCallers(t *testing.T) {
	config := c.mutatorConfig(t)
	roots := x509.NewCertPool()
	require.True(t, roots.AppendCertsFromPEM(config.CABundle))
	caller := &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: objectName + ".kube-system.svc"},
	}}
	defer caller.CloseIdleConnections()
	call := func(path, networks string) string {
		body, err := json.Marshal(admissionv1.AdmissionReview{
			TypeMeta: metav1.TypeMeta{APIVersion: "admission.k8s.io/v1", Kind: "AdmissionReview"},
			Request: &admissionv1.AdmissionRequest{
				Operation: admissionv1.Create, Namespace: "red", DryRun: new(true),
				Object: runtime.RawExtension{Object: newPod("pod", networks, 0)},
			},
		})
		require.NoError(t, err)
		response, err := caller.Post(fmt.Sprintf("https://127.0.0.1:%d%s", c.config.NetworkDriverWebhookPort, path),
			"application/json", bytes.NewReader(body))
		require.NoError(t, err)
		defer response.Body.Close()
		answer, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		return string(answer)
	}
	for _, path := range []string{guardPath, "/pod-updates", "/secret/guess"} {
		require.Equal(t, call(path, "missing"), call(path, "storage"), "%s shows which templates exist", path)
	}
	require.Contains(t, call(*config.Service.Path, "storage"), `"patch"`)
}

func (c cluster) testOutageHidesPath(t *testing.T) {
	err := c.Create(t.Context(), newPod("probe", "storage", 0), client.DryRunAll)
	require.ErrorContains(t, err, guardPath+"?timeout", "the error shows the path of the webhook that failed")
	require.NotContains(t, err.Error(), *c.mutatorConfig(t).Service.Path)
}

// TestAPIWebhookUpgrade applies the configuration as Helm does, beside the fields that the operator writes.
func TestAPIWebhookUpgrade(t *testing.T) {
	c := startCluster(t)
	present := &registrationv1.MutatingWebhookConfiguration{}
	require.NoError(t, c.Get(t.Context(), client.ObjectKey{Name: objectName}, present))
	require.NoError(t, c.Delete(t.Context(), present))
	apply := func(webhooks ...registrationv1.MutatingWebhook) {
		raw, err := json.Marshal(map[string]any{
			"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration",
			"metadata": map[string]any{"name": objectName}, "webhooks": webhooks,
		})
		require.NoError(t, err)
		applied := &registrationv1.MutatingWebhookConfiguration{ObjectMeta: metav1.ObjectMeta{Name: objectName}}
		patch := client.RawPatch(types.ApplyPatchType, raw)
		require.NoError(t, c.Patch(t.Context(), applied, patch, client.FieldOwner("helm")))
		require.Len(t, applied.Webhooks, len(webhooks))
	}
	reapply := *present.Webhooks[2].DeepCopy()
	reapply.Name = "multus-reapply.networkdriver.cilium.io"
	reapply.ClientConfig.Service.Path = new("/pod-updates")
	ofRelease10 := []registrationv1.MutatingWebhook{present.Webhooks[1], reapply}

	apply(ofRelease10...)
	apply(present.Webhooks...)
	defer c.startOperator(t)()
	path := *c.mutatorConfig(t).Service.Path
	apply(present.Webhooks...)
	require.Equal(t, path, *c.mutatorConfig(t).Service.Path, "the next upgrade keeps the path")
	apply(ofRelease10...)
	require.Equal(t, guardPath, *c.mutatorConfig(t).Service.Path)
	c.awaitAdmission(t, "storage", "has not added the pod's networks")
}
