// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package webhookcert provides the serving certificate of an admission webhook, and a path that only the API server
// knows.
//
// The chart creates an empty Secret and a webhook configuration without a CA bundle, so its output is the same on every
// run, as GitOps tools need. Each operator replica fills in what is missing: a self-signed certificate and a
// random path in the Secret, and both in the configuration. Optimistic locking makes the replicas agree.
package webhookcert

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/cert"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

const (
	lifetime = 365 * 24 * time.Hour
	// renewBefore is the remaining lifetime at which a certificate is replaced.
	renewBefore = lifetime / 3
	// syncInterval bounds how long the webhook fails after something has replaced the Secret or the configuration.
	syncInterval = 5 * time.Second
	// previousKey holds the replaced certificate, which other replicas serve until their next sync.
	previousKey = "previous.crt"
)

// Renewer keeps a certificate valid and trusted.
type Renewer struct {
	Logger *slog.Logger
	Client kubernetes.Interface
	// Name is the name of the webhook's Service, Secret and MutatingWebhookConfiguration.
	Namespace, Name string

	current atomic.Pointer[credentials]
}

type credentials struct {
	certificate tls.Certificate
	paths       paths
}

// GetCertificate is for [tls.Config].
func (r *Renewer) GetCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	if current := r.current.Load(); current != nil {
		return &current.certificate, nil
	}
	return nil, fmt.Errorf("the certificate in Secret %s/%s is not loaded yet; see the operator's log",
		r.Namespace, r.Name)
}

// Run syncs the certificate until ctx is canceled.
func (r *Renewer) Run(ctx context.Context) {
	for logged := ""; ; {
		switch err := retry.RetryOnConflict(retry.DefaultRetry, func() error { return r.sync(ctx, time.Now()) }); {
		case err == nil:
			logged = ""
		case ctx.Err() == nil && err.Error() != logged:
			logged = err.Error()
			r.Logger.Warn("Cannot sync the webhook's certificate; retrying. The chart creates its objects", "error", err)
		}
		if !concurrency.Sleep(ctx, syncInterval) {
			return
		}
	}
}

// sync serves a certificate only after the webhook configuration trusts it.
func (r *Renewer) sync(ctx context.Context, now time.Time) error {
	secrets := r.Client.CoreV1().Secrets(r.Namespace)
	secret, err := secrets.Get(ctx, r.Name, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("get Secret %s/%s: %w", r.Namespace, r.Name, err)
	}
	pair, err := r.load(secret, now)
	if err != nil {
		r.Logger.Info("Issuing a certificate for the webhook", "reason", err)
		pair, err = r.issue(secret)
		if err != nil {
			return fmt.Errorf("issue a certificate: %w", err)
		}
		if _, err = secrets.Update(ctx, secret, metav1.UpdateOptions{}); err != nil {
			return fmt.Errorf("update Secret %s/%s: %w", r.Namespace, r.Name, err)
		}
	}
	paths := pathsOf(secret)
	bundle := slices.Concat(secret.Data[corev1.TLSCertKey], secret.Data[previousKey])
	if err := r.trust(ctx, bundle, paths.present()); err != nil {
		return fmt.Errorf("set the CA bundle and the path of MutatingWebhookConfiguration %s: %w", r.Name, err)
	}
	r.current.Store(&credentials{pair, paths})
	return nil
}

func (r *Renewer) host() string { return r.Name + "." + r.Namespace + ".svc" }

// load returns the Secret's certificate, or the reason to replace it.
func (r *Renewer) load(secret *corev1.Secret, now time.Time) (tls.Certificate, error) {
	pair, err := tls.X509KeyPair(secret.Data[corev1.TLSCertKey], secret.Data[corev1.TLSPrivateKeyKey])
	switch {
	case err != nil:
		return pair, err
	case pair.Leaf.NotAfter.Sub(now) < renewBefore:
		return pair, errors.New("the certificate expires soon")
	case pathsOf(secret) == nil:
		return pair, errors.New("the Secret has no paths")
	case pair.Leaf.NotBefore.After(now):
		return pair, errors.New("the certificate is not valid yet")
	}
	return pair, pair.Leaf.VerifyHostname(r.host())
}

// issue puts a new certificate and a new path into the Secret object.
func (r *Renewer) issue(secret *corev1.Secret) (tls.Certificate, error) {
	chain, key, err := cert.GenerateSelfSignedCertKeyWithOptions(
		cert.SelfSignedCertKeyOptions{Host: r.host(), MaxAge: lifetime})
	if err != nil {
		return tls.Certificate{}, err
	}
	previous := secret.Data[corev1.TLSCertKey]
	secret.Data = map[string][]byte{
		corev1.TLSCertKey: chain, corev1.TLSPrivateKeyKey: key, pathsKey: pathsOf(secret).renewed(),
	}
	if _, err := cert.ParseCertsPEM(previous); err == nil {
		secret.Data[previousKey] = previous
	}
	return tls.X509KeyPair(chain, key)
}

func (r *Renewer) trust(ctx context.Context, bundle []byte, path string) error {
	configurations := r.Client.AdmissionregistrationV1().MutatingWebhookConfigurations()
	configuration, err := configurations.Get(ctx, r.Name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	changed := false
	for i := range configuration.Webhooks {
		config := &configuration.Webhooks[i].ClientConfig
		changed = changed || !bytes.Equal(config.CABundle, bundle)
		config.CABundle = bundle
		if wantsSecretPath(&configuration.Webhooks[i]) {
			changed = changed || ptr.Deref(config.Service.Path, "") != path
			config.Service.Path = &path
		}
	}
	if changed {
		_, err = configurations.Update(ctx, configuration, metav1.UpdateOptions{})
	}
	return err
}
