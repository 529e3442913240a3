// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestSelectorSpellings(t *testing.T) {
	for _, text := range []string{"app=db,tier=a", " tier = a , app = db\n", `{"app": "db", "tier": "a"}`} {
		got, err := targetOf(newService("default", "db", "storage", text))
		require.NoError(t, err, text)
		require.Equal(t, "app=db,tier=a", got.selector.String())
	}
}

func TestInvalidServices(t *testing.T) {
	selector := func(text string) func(*corev1.Service) {
		return func(s *corev1.Service) { s.Annotations[selectorAnnotation] = text }
	}
	for want, change := range map[string]func(*corev1.Service){
		"clusterIP: None":     func(s *corev1.Service) { s.Spec.ClusterIP = "10.96.0.7" },
		"primary addresses":   func(s *corev1.Service) { s.Spec.Selector = map[string]string{"app": "db"} },
		"must name a network": func(s *corev1.Service) { delete(s.Annotations, networkAnnotation) },
		"it is empty":         selector("{}"),
		"such as app=db":      selector("app: db"),
		"longer than 4096":    selector(strings.Repeat("a,", 3000) + "a"),
	} {
		service := newService("default", "db", "storage", "app=db")
		change(service)
		_, err := targetOf(service)
		require.ErrorContains(t, err, want)
	}
}
