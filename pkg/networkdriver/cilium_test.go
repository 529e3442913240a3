// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/crds"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
)

// foreignCRDs is an API server on which the driver's CRDs appear only when repaired is closed.
type foreignCRDs struct {
	http.Handler
	repaired chan struct{}
}

// outdatedCRDs is an API server that has these CRDs.
type outdatedCRDs struct {
	http.Handler
	objects []*apiextensionsv1.CustomResourceDefinition
}

// withCRDs adds the list and watch of the driver's CRDs to an API server.
func withCRDs(api http.Handler) http.Handler {
	foreign, isForeign := api.(foreignCRDs)
	objects := crds.Objects()
	if outdated, ok := api.(outdatedCRDs); ok {
		objects = outdated.objects
	}
	mux := http.NewServeMux()
	mux.Handle("/", api)
	mux.HandleFunc("/apis/apiextensions.k8s.io/", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Query().Get("watch") == "" {
			var list apiextensionsv1.CustomResourceDefinitionList
			for _, crd := range objects {
				if !isForeign {
					list.Items = append(list.Items, *crd)
				}
			}
			_ = json.NewEncoder(w).Encode(list)
			return
		}
		select {
		case <-foreign.repaired:
			for _, crd := range crds.Objects() {
				_ = json.NewEncoder(w).Encode(metav1.WatchEvent{Type: "ADDED", Object: runtime.RawExtension{Object: crd}})
			}
			w.(http.Flusher).Flush()
		case <-r.Context().Done():
		}
		<-r.Context().Done()
	})
	return mux
}

func (a *testAgent) waitForEvent(t *testing.T, reason, text string) {
	t.Helper()
	require.Eventually(t, func() bool {
		events, err := a.client.CoreV1().Events(metav1.NamespaceAll).List(t.Context(), metav1.ListOptions{})
		return err == nil && slices.ContainsFunc(events.Items, func(e corev1.Event) bool {
			return e.Reason == reason && strings.Contains(e.Message, text)
		})
	}, time.Minute, 10*time.Millisecond)
}

// With foreign CRDs, the agent manages the devices of running pods, but neither reads nor writes a custom resource.
func TestForeignCRDs(t *testing.T) {
	configs := &outage{nodeConfigs: nodeConfigs{first: nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{})}}
	api := foreignCRDs{repaired: make(chan struct{})}
	api.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-api.repaired:
		default:
			t.Errorf("request before the repair: %s %s", r.Method, r.URL)
		}
		configs.ServeHTTP(w, r)
	})
	a := startAgent(t, api, holder(t, v2alpha1.DefaultDriverName)...)
	a.waitFor(t, nodestatus.ReasonForeignCRD)
	a.waitForHeld(t)
	a.waitForEvent(t, nodestatus.ReasonForeignCRD, "--take-ownership")

	close(api.repaired)
	a.waitFor(t, nodestatus.ReasonWaitingForNRI)
	require.Eventually(t, func() bool { return configs.has(nodestatus.ReasonWaitingForNRI) },
		time.Minute, 10*time.Millisecond)
}

// With a CRD that lacks a field, the agent names that field, and manages the devices of running pods.
func TestOutdatedCRDs(t *testing.T) {
	api := outdatedCRDs{objects: crds.Objects()}
	api.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("request under an outdated CRD: %s %s", r.Method, r.URL)
	})
	delete(api.objects[0].Spec.Versions[0].Schema.OpenAPIV3Schema.Properties, "spec")
	a := startAgent(t, api, holder(t, v2alpha1.DefaultDriverName)...)
	a.waitFor(t, nodestatus.ReasonOutdatedCRD)
	a.waitForHeld(t)
	a.waitForEvent(t, nodestatus.ReasonOutdatedCRD, "lacks the field spec; repair it with")
}

func TestServerOutsideClusterCIDRs(t *testing.T) {
	configs := &outage{nodeConfigs: nodeConfigs{first: nodeConfig(v2alpha1.CiliumNetworkDriverNodeConfigSpec{})}}
	a := startAgent(t, configs, nodeObject(), &discoveryv1.EndpointSlice{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: "kubernetes"},
		Endpoints:  []discoveryv1.Endpoint{{Addresses: []string{"10.0.0.1"}}, {Addresses: []string{"192.0.2.1"}}},
	})
	a.waitForEvent(t, "OutsideClusterCIDRs", "add 192.0.2.1/32 to")
	require.Eventually(t, func() bool { return configs.has("OutsideClusterCIDRs") }, time.Minute, 10*time.Millisecond)
}
