// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	kubetypes "k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy/policytest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

const fromClients = "ingress: [{from: [{namespaceSelector: {}, podSelector: {matchLabels: {role: client}}}]}]"

type fixture struct {
	*testing.T
	api        client.WithWatch
	controller *controller
	events     *events.FakeRecorder
	now        time.Time
	// The fields below apply to the next pods.
	network, annotation string
	owners              []metav1.OwnerReference
}

// newFixture has the network blue, and a server in namespace x that accepts clients.
func newFixture(t *testing.T) *fixture {
	scheme := runtime.NewScheme()
	require.NoError(t, errors.Join(corev1.AddToScheme(scheme), resourceapi.AddToScheme(scheme), v2alpha1.AddToScheme(scheme)))
	tracker := clienttesting.NewObjectTracker(scheme, serializer.NewCodecFactory(scheme).UniversalDecoder())
	f := &fixture{
		T: t, api: fake.NewClientBuilder().WithScheme(scheme).WithObjectTracker(tracker).Build(),
		events: events.NewFakeRecorder(100), now: time.Now(), network: "blue",
	}
	f.controller = &controller{
		log: slog.New(slog.DiscardHandler), now: func() time.Time { return f.now },
		reader: reader{cache: f.api, relevant: &relevance{}}, writer: writer{client: f.api}, reporter: reporter{events: f.events},
	}
	network := &v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: "blue"}}
	network.Spec.NamespaceSelector = &v2alpha1.LabelSelector{}
	f.create(network, policytest.Object(t, "x", "clients", "blue", fromClients),
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "x"}},
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "y"}})
	f.pod("x", "server", "10.0.0.1")
	return f
}

func (f *fixture) create(objects ...client.Object) {
	for _, object := range objects {
		require.NoError(f, f.api.Create(f.Context(), object))
	}
}

// pod creates a pod on a node of its own. Its role is its name up to a dash.
func (f *fixture) pod(namespace, name, address string) *corev1.Pod {
	role, _, _ := strings.Cut(name, "-")
	meta := metav1.ObjectMeta{
		Namespace: namespace, Name: name, UID: kubetypes.UID(name), Labels: map[string]string{"role": role},
		OwnerReferences: f.owners, Annotations: map[string]string{multus.NetworksAnnotation: f.annotation},
	}
	pod := &corev1.Pod{
		ObjectMeta: meta, Spec: corev1.PodSpec{NodeName: name, ResourceClaims: []corev1.PodResourceClaim{{Name: "net"}}},
	}
	f.create(pod, &resourceapi.ResourceClaim{ObjectMeta: meta, Status: statustest.Status(f, pod,
		statustest.Device{Request: "net1", Network: f.network, Allocated: []string{address + "/8"}})})
	return pod
}

// pass runs one pass, and returns the contents of all sets.
func (f *fixture) pass() (entries []string) {
	_, err := f.controller.Reconcile(f.Context(), reconcile.Request{})
	require.NoError(f, err)
	var sets v2alpha1.CiliumNetworkDriverPeerSetList
	require.NoError(f, f.api.List(f.Context(), &sets))
	for _, set := range sets.Items {
		if set.Spec.Refused != "" {
			entries = append(entries, set.Spec.Namespace+" refused")
		}
		if listed := set.Annotations[netpolicy.AttachmentsAnnotation]; listed != "" {
			entries = append(entries, set.Spec.Namespace+": "+set.Spec.Network+" lists "+listed)
		}
		for _, peer := range set.Spec.Peers {
			if set.Spec.Network != "blue" {
				peer.Address += " on " + set.Spec.Network
			}
			entries = append(entries, set.Spec.Namespace+peer.Pod+" "+peer.Address)
		}
	}
	return entries
}

func (f *fixture) warnings() (all string) {
	for len(f.events.Events) > 0 {
		all += <-f.events.Events + "\n"
	}
	return all
}

func (f *fixture) refuseDeletions() {
	f.controller.client = interceptor.NewClient(f.api, interceptor.Funcs{
		Delete: func(context.Context, client.WithWatch, client.Object, ...client.DeleteOption) error {
			return errors.New("refused")
		},
	})
}

func TestReusedAddress(t *testing.T) {
	f := newFixture(t)
	former := f.pod("y", "client-1", "10.0.0.2")
	require.ElementsMatch(t, []string{"x 10.0.0.2", "client-1 10.0.0.2"}, f.pass())

	require.NoError(t, f.api.Delete(t.Context(), former))
	f.pod("y", "client-2", "10.0.0.2")
	f.refuseDeletions()
	for range 3 {
		f.now = f.now.Add(reuseDelay)
		require.ElementsMatch(t, []string{"x 10.0.0.2", "client-1 10.0.0.2"}, f.pass(), "a listed address keeps its owner")
	}
	f.controller.client = f.api
	for range 3 {
		require.Equal(t, []string{"client-1 10.0.0.2"}, f.pass(), "the agents get time to follow")
	}
	f.now = f.now.Add(reuseDelay)
	require.Empty(t, f.pass())
	require.ElementsMatch(t, []string{"x 10.0.0.2", "client-2 10.0.0.2"}, f.pass())

	f.pod("y", "other", "10.0.0.2")
	require.NotContains(t, f.pass(), "x 10.0.0.2", "two pods report the address")
}

func TestNoPeerWithoutOwner(t *testing.T) {
	f := newFixture(t)
	f.pod("y", "client", "10.0.0.2")
	f.controller.client = interceptor.NewClient(f.api, interceptor.Funcs{
		Create: func(ctx context.Context, c client.WithWatch, o client.Object, _ ...client.CreateOption) error {
			if o.(*peerSet).Spec.Namespace == "" {
				return errors.New("refused")
			}
			return c.Create(ctx, o)
		},
	})
	require.Empty(t, f.pass())
}

func TestWritesDoNotGrowWithNodes(t *testing.T) {
	for _, nodes := range []int{10, 1000} {
		f := newFixture(t)
		for i := range nodes {
			f.pod("x", fmt.Sprint("client-", i), fmt.Sprintf("10.1.%d.%d", i/256, i%256))
		}
		require.Len(t, f.pass(), 2*nodes)
		f.pod("x", "client-new", "10.0.0.2")
		require.Contains(t, f.pass(), "x 10.0.0.2")
		require.Len(t, f.controller.replaced, 2, "an owner set and a peer set")
		f.pass()
		require.Empty(t, f.controller.replaced)
	}
}

func TestTooManyMatchesRefuseOneNamespace(t *testing.T) {
	f := newFixture(t)
	var peers string
	for i := range 250 {
		peers += fmt.Sprintf("{podSelector: {matchExpressions: [{key: k%d, operator: DoesNotExist}]}},", i)
	}
	f.create(policytest.Object(t, "y", "wide", "blue", "ingress: [{from: ["+peers+"]}]"))
	for i := range 400 {
		f.pod("y", fmt.Sprint("other-", i), fmt.Sprintf("10.1.%d.%d", i/256, i%256))
	}
	f.pod("y", "client", "10.0.0.2")
	require.ElementsMatch(t, []string{"y refused", "x 10.0.0.2", "client 10.0.0.2"}, f.pass())
	require.Regexp(t, "^Warning PolicyRefused .* more than 100000 .*\n$", f.warnings())
}

func TestWarnings(t *testing.T) {
	f := newFixture(t)
	f.pass()
	require.Empty(t, f.warnings())
	f.create(policytest.Object(t, "y", "a", "blue,red", ""), policytest.Object(t, "y", "b", "", ""),
		policytest.Object(t, "y", "c", "blue", "ingress: [{ports: [{port: 0}]}]"))
	for range 2 {
		f.pass()
		warnings := f.warnings()
		for _, want := range []string{`enforces policy for "red"`, "names no network", "ports[0].port"} {
			require.Contains(t, warnings, want)
		}
		f.pass()
		require.Empty(t, f.warnings())
		f.now = f.now.Add(repeatEvents)
	}
}

func TestPodWithoutPolicyCausesNoPass(t *testing.T) {
	f := newFixture(t)
	causesPass := func(pod *corev1.Pod) []bool {
		claim := &resourceapi.ResourceClaim{}
		require.NoError(t, f.api.Get(t.Context(), client.ObjectKeyFromObject(pod), claim))
		byClaim := f.controller.relevant.hasClaim(claim)
		f.pass()
		return []bool{byClaim, f.controller.relevant.hasPodsOf(pod.Namespace)}
	}
	f.pass()
	f.network = "red"
	require.Equal(t, []bool{false, false}, causesPass(f.pod("y", "client-red", "10.0.0.2")))
	f.network = "blue"
	require.Equal(t, []bool{true, true}, causesPass(f.pod("y", "client-blue", "10.0.0.3")))
}

func TestTenantsCannotPadAPolicy(t *testing.T) {
	policy := policytest.Object(t, "x", "p", "blue", fromClients)
	padding := strings.Repeat("x", 250_000)
	policy.SetAnnotations(map[string]string{"pad": padding, netpolicy.ForAnnotation: "blue"})
	kept, err := stripPolicy(policy)
	require.NoError(t, err)
	require.Less(t, len(fmt.Sprint(kept)), 2000)
	require.Equal(t, netpolicy.Parse(policy), netpolicy.Parse(kept.(*unstructured.Unstructured)))
}
