// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package webhookcert

import (
	"crypto/x509"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
)

func TestRenewer(t *testing.T) {
	ctx := t.Context()
	now := time.Now()
	client := fake.NewSimpleClientset(&corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "hook"},
		Data:       map[string][]byte{corev1.TLSCertKey: []byte("damaged")},
	})
	a := &Renewer{Logger: slog.New(slog.DiscardHandler), Client: client, Namespace: "ns", Name: "hook"}
	b := &Renewer{Logger: a.Logger, Client: client, Namespace: "ns", Name: "hook"}
	configurations := client.AdmissionregistrationV1().MutatingWebhookConfigurations()
	rendered := &admissionv1.MutatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: "hook"}, Webhooks: make([]admissionv1.MutatingWebhook, 1),
	}
	// trusted returns the certificate that a replica serves, after verifying it as the API server would.
	trusted := func(k *Renewer) *x509.Certificate {
		t.Helper()
		configuration, err := configurations.Get(ctx, "hook", metav1.GetOptions{})
		require.NoError(t, err)
		roots := x509.NewCertPool()
		require.True(t, roots.AppendCertsFromPEM(configuration.Webhooks[0].ClientConfig.CABundle))
		pair, err := k.GetCertificate(nil)
		require.NoError(t, err)
		_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: "hook.ns.svc"})
		require.NoError(t, err)
		return pair.Leaf
	}

	require.ErrorContains(t, a.sync(ctx, now), "MutatingWebhookConfiguration hook")
	_, err := a.GetCertificate(nil)
	require.ErrorContains(t, err, "not loaded yet", "nothing trusts the certificate")

	_, err = configurations.Create(ctx, rendered, metav1.CreateOptions{})
	require.NoError(t, err)
	require.NoError(t, a.sync(ctx, now))
	client.ClearActions()
	require.NoError(t, b.sync(ctx, now))
	for _, action := range client.Actions() {
		require.Equal(t, "get", action.GetVerb(), "the second replica has nothing to write")
	}
	first := trusted(a)
	require.True(t, first.Equal(trusted(b)))

	_, err = configurations.Update(ctx, rendered, metav1.UpdateOptions{})
	require.NoError(t, err)
	require.NoError(t, b.sync(ctx, now))
	require.True(t, first.Equal(trusted(a)), "a removed CA bundle is restored")

	require.NoError(t, a.sync(ctx, now.Add(lifetime-renewBefore)))
	require.False(t, first.Equal(trusted(a)), "the certificate is renewed")
	require.True(t, first.Equal(trusted(b)), "the other replica stays trusted until its next sync")
	require.NoError(t, b.sync(ctx, now))
	second := trusted(a)
	require.True(t, second.Equal(trusted(b)))

	require.NoError(t, a.sync(ctx, now.Add(-time.Minute)))
	require.True(t, second.Equal(trusted(a)), "the replicas' clocks may differ a little")
	require.NoError(t, a.sync(ctx, now.Add(-24*time.Hour)))
	require.False(t, second.Equal(trusted(a)), "a certificate from the future is replaced")
}

func TestSecretPath(t *testing.T) {
	ctx := t.Context()
	now := time.Now()
	webhook := func(policy admissionv1.FailurePolicyType, path *string) admissionv1.MutatingWebhook {
		return admissionv1.MutatingWebhook{
			FailurePolicy: &policy,
			ClientConfig:  admissionv1.WebhookClientConfig{Service: &admissionv1.ServiceReference{Path: path}},
		}
	}
	client := fake.NewSimpleClientset(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "hook"}},
		&admissionv1.MutatingWebhookConfiguration{
			ObjectMeta: metav1.ObjectMeta{Name: "hook"}, Webhooks: []admissionv1.MutatingWebhook{
				webhook(admissionv1.Ignore, nil), webhook(admissionv1.Fail, nil), webhook(admissionv1.Ignore, new("/own")),
			},
		})
	a := &Renewer{Logger: slog.New(slog.DiscardHandler), Client: client, Namespace: "ns", Name: "hook"}
	b := &Renewer{Logger: a.Logger, Client: client, Namespace: "ns", Name: "hook"}
	answers := func(k *Renewer, path string) (isCalled bool) {
		k.Protect(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { isCalled = true })).
			ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, path, nil))
		return isCalled
	}
	sync := func(k *Renewer, at time.Time) string {
		require.NoError(t, k.sync(ctx, at))
		configuration, err := client.AdmissionregistrationV1().MutatingWebhookConfigurations().
			Get(ctx, "hook", metav1.GetOptions{})
		require.NoError(t, err)
		require.Nil(t, configuration.Webhooks[1].ClientConfig.Service.Path, "its errors would show the path")
		require.Equal(t, "/own", *configuration.Webhooks[2].ClientConfig.Service.Path)
		return *configuration.Webhooks[0].ClientConfig.Service.Path
	}

	require.False(t, answers(a, PathPrefix))
	first := sync(a, now)
	require.Equal(t, first, sync(b, now))
	require.True(t, answers(a, first) && answers(b, first))
	for _, guess := range []string{"/", PathPrefix, first[:len(first)-1], first + "/"} {
		require.False(t, answers(a, guess), guess)
	}

	second := sync(a, now.Add(lifetime-renewBefore))
	require.NotEqual(t, first, second)
	require.True(t, answers(b, second), "the other replica knows the new path before its next sync")
	require.True(t, answers(a, first), "the API server may lag")
	sync(a, now.Add(lifetime-renewBefore))
	require.False(t, answers(a, first))

	t.Log("Release 0.10.0 leaves a valid certificate without paths.")
	secret, err := client.CoreV1().Secrets("ns").Get(ctx, "hook", metav1.GetOptions{})
	require.NoError(t, err)
	delete(secret.Data, pathsKey)
	_, err = client.CoreV1().Secrets("ns").Update(ctx, secret, metav1.UpdateOptions{})
	require.NoError(t, err)
	require.True(t, answers(a, sync(a, now)))
	require.False(t, answers(a, second))
}
