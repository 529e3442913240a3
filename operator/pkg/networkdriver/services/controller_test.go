// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/fake"
	discoveryclient "k8s.io/client-go/kubernetes/typed/discovery/v1"
	clienttesting "k8s.io/client-go/testing"
)

// slowClient takes one second to create an EndpointSlice.
type (
	slowClient    struct{ *fake.Clientset }
	slowDiscovery struct {
		discoveryclient.DiscoveryV1Interface
	}
	slowSlices struct {
		discoveryclient.EndpointSliceInterface
	}
)

func (c slowClient) DiscoveryV1() discoveryclient.DiscoveryV1Interface {
	return slowDiscovery{c.Clientset.DiscoveryV1()}
}

func (d slowDiscovery) EndpointSlices(namespace string) discoveryclient.EndpointSliceInterface {
	return slowSlices{d.DiscoveryV1Interface.EndpointSlices(namespace)}
}

func (s slowSlices) Create(
	ctx context.Context, slice *discoveryv1.EndpointSlice, o metav1.CreateOptions,
) (*discoveryv1.EndpointSlice, error) {
	<-time.After(time.Second)
	slice.Name = slice.GenerateName + "1"
	return s.EndpointSliceInterface.Create(ctx, slice, o)
}

// newClient returns a client whose watches of EndpointSlices apply their label selector, as an API server does. The
// fake client's own do not, so the controller would take other managers' slices for its own.
func newClient() *fake.Clientset {
	client := fake.NewSimpleClientset()
	client.PrependWatchReactor("endpointslices", func(a clienttesting.Action) (bool, watch.Interface, error) {
		action := a.(clienttesting.WatchActionImpl)
		all, err := client.Tracker().Watch(action.Resource, action.Namespace, action.ListOptions)
		if err != nil {
			return true, nil, err
		}
		return true, watch.Filter(all, func(e watch.Event) (watch.Event, bool) {
			return e, action.WatchRestrictions.Labels.Matches(labels.Set(e.Object.(*discoveryv1.EndpointSlice).Labels))
		}), nil
	})
	return client
}

// inVirtualTime runs a test beside a controller.
func inVirtualTime(t *testing.T, test func(*testing.T, *fake.Clientset)) {
	synctest.Test(t, func(t *testing.T) {
		client := newClient()
		done := make(chan error)
		go func() {
			done <- runController(t.Context(), slog.New(slog.DiscardHandler), slowClient{client}, noAddresses{})
		}()
		t.Cleanup(func() { assert.NoError(t, <-done) })
		synctest.Wait()
		test(t, client)
	})
}

func addService(t *testing.T, client kubernetes.Interface, namespace, name string) {
	service := newService(namespace, name, "storage", "app=db")
	service.Spec.IPFamilies = []corev1.IPFamily{corev1.IPv4Protocol}
	_, err := client.CoreV1().Services(namespace).Create(t.Context(), service, metav1.CreateOptions{})
	require.NoError(t, err)
	synctest.Wait()
}

func TestBusyNamespaceDelaysNoOther(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, client *fake.Clientset) {
		slicesIn := func(namespace string) int {
			list, err := client.DiscoveryV1().EndpointSlices(namespace).List(t.Context(), metav1.ListOptions{})
			require.NoError(t, err)
			return len(list.Items)
		}
		for i := range 200 {
			addService(t, client, "busy", fmt.Sprint("db", i))
		}
		<-time.After(time.Second)
		addService(t, client, "quiet", "db")
		<-time.After(5 * time.Second)
		require.Equal(t, 1, slicesIn("quiet"))
		require.Less(t, slicesIn("busy"), 200)
		<-time.After(time.Minute)
		require.Equal(t, 200, slicesIn("busy"))
	})
}

func TestSlicesOfARemovedSelectorAreReported(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, client *fake.Clientset) {
		require.NoError(t, client.Tracker().Add(&discoveryv1.EndpointSlice{
			ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "edited-abcde", Labels: map[string]string{
				discoveryv1.LabelServiceName: "edited", discoveryv1.LabelManagedBy: "endpointslice-controller.k8s.io",
			}},
			Endpoints: []discoveryv1.Endpoint{{Addresses: []string{"10.244.1.2"}}},
		}))
		addService(t, client, "default", "edited")
		addService(t, client, "default", "new")
		<-time.After(time.Minute)
		events, err := client.CoreV1().Events("default").List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		require.Len(t, events.Items, 1)
		require.Regexp(t, "edited-abcde.*recreate the Service", events.Items[0].Message)
		_, err = client.DiscoveryV1().EndpointSlices("default").Get(t.Context(), "edited-abcde", metav1.GetOptions{})
		require.NoError(t, err, "another manager's slice must stay")
	})
}
