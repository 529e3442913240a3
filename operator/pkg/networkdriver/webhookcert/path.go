// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package webhookcert

import (
	"crypto/rand"
	"crypto/subtle"
	"net/http"
	"slices"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// PathPrefix starts every secret path.
const PathPrefix = "/secret/"

// pathsKey holds the previous, the present and the next path, one on each line. A replica knows the next one before
// another starts to use it, so a renewal refuses no call.
const pathsKey = "paths"

type paths []string

// pathsOf returns nil if the Secret has no valid paths.
func pathsOf(secret *corev1.Secret) paths {
	p := strings.Fields(string(secret.Data[pathsKey]))
	if len(p) != 3 || slices.ContainsFunc(p, func(path string) bool { return !strings.HasPrefix(path, PathPrefix) }) {
		return nil
	}
	return p
}

func newPath() string { return PathPrefix + strings.ToLower(rand.Text()) }

// renewed returns the value of pathsKey after a renewal.
func (p paths) renewed() []byte {
	if p == nil {
		p = paths{"", newPath(), newPath()}
	}
	return []byte(strings.Join(paths{p[1], p[2], newPath()}, "\n"))
}

func (p paths) present() string { return p[1] }

// wantsSecretPath is false for a webhook whose failures the API server reports, with the path, to its own caller. It is
// also false for one whose path the manifest sets, which Helm would refuse to take back.
func wantsSecretPath(webhook *admissionv1.MutatingWebhook) bool {
	service := webhook.ClientConfig.Service
	return ptr.Deref(webhook.FailurePolicy, admissionv1.Fail) == admissionv1.Ignore && service != nil &&
		strings.HasPrefix(ptr.Deref(service.Path, PathPrefix), PathPrefix)
}

// Protect passes on only the requests for a secret path.
func (r *Renewer) Protect(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		isAsked := func(path string) bool {
			return subtle.ConstantTimeCompare([]byte(path), []byte(request.URL.Path)) == 1
		}
		if current := r.current.Load(); current == nil || !slices.ContainsFunc(current.paths, isAsked) {
			http.NotFound(w, request)
			return
		}
		next.ServeHTTP(w, request)
	})
}
