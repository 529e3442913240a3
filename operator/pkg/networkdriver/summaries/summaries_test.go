// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package summaries

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
)

var (
	errRefusal = apierrors.NewForbidden(corev1.Resource("any"), "", errors.New("no"))
	errMissing = apierrors.NewNotFound(corev1.Resource("any"), "")
	errOutage  = errors.New("timeout")
)

func service(name string, ips ...string) *corev1.Service {
	return &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: "red", Name: name}, Spec: corev1.ServiceSpec{ExternalIPs: ips},
	}
}

func ipsOf(s *corev1.Service) []string { return s.Spec.ExternalIPs }

func requireRead(t *testing.T, o *Optional[string], want map[string][]string, wantAccess Access) {
	t.Helper()
	got, access := o.Read()
	require.Equal(t, wantAccess, access)
	require.Equal(t, want, got)
}

func TestStorePassesSummaries(t *testing.T) {
	changes := 0
	o := &Optional[string]{Changed: func() { changes++ }}
	store := NewStore(ipsOf, o)
	streamed, err := store.Transformer()(service("streamed", "a"))
	require.NoError(t, err)
	require.IsType(t, &summarized[[]string]{}, streamed)
	require.NoError(t, store.Replace([]any{streamed, service("listed", "b"), service("empty")}, ""))
	requireRead(t, o, map[string][]string{"red/streamed": {"a"}, "red/listed": {"b"}}, Listed)

	require.NoError(t, store.Update(service("listed", "b")))
	require.Equal(t, 1, changes, "the entries are the same")
	require.NoError(t, store.Add(service("new", "c")))
	require.NoError(t, store.Delete(service("streamed", "a")))
	require.Equal(t, 3, changes)
	require.Error(t, store.Replace([]any{&corev1.Pod{}}, ""))
	requireRead(t, o, map[string][]string{"red/new": {"c"}, "red/listed": {"b"}}, Listed)
}

func TestOnlyLastingRefusalCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &Optional[string]{Changed: func() {}}
		content := map[string][]string{"key": {"a"}}
		refuseAfter := func(d time.Duration) Access {
			time.Sleep(d)
			o.Fail(errRefusal)
			return o.access
		}
		o.Reset(content)
		require.Equal(t, Listed, refuseAfter(0))
		o.Fail(errOutage)
		require.Equal(t, Listed, refuseAfter(time.Hour), "the API server has restarted again")
		o.Reset(content)
		require.Equal(t, Listed, refuseAfter(time.Hour), "a list has succeeded since")
		require.Equal(t, Listed, refuseAfter(LastingRefusal-time.Second))
		require.Equal(t, Forbidden, refuseAfter(time.Second))
		require.Equal(t, content, o.byObject, "running pods would otherwise lose their routes")
	})
}

func TestSourceReportsFailuresAndRecovers(t *testing.T) {
	// One of client-go's handlers compares the fake clock with the real one, and sleeps for the difference.
	handlers := utilruntime.ErrorHandlers
	utilruntime.ErrorHandlers = nil
	t.Cleanup(func() { utilruntime.ErrorHandlers = handlers })
	for failure, want := range map[error][2]Access{
		errRefusal: {Refused, Forbidden}, errMissing: {Missing, Missing}, errOutage: {Failing, Failing},
	} {
		synctest.Test(t, func(t *testing.T) {
			var isRepaired atomic.Bool
			api := &cache.ListWatch{
				ListWithContextFunc: func(context.Context, metav1.ListOptions) (runtime.Object, error) {
					if !isRepaired.Load() {
						return nil, failure
					}
					return &corev1.ServiceList{Items: []corev1.Service{*service("web", "a")}}, nil
				},
				WatchFuncWithContext: func(context.Context, metav1.ListOptions) (watch.Interface, error) {
					return nil, failure
				},
			}
			o := &Optional[string]{Changed: func() {}}
			source := Source[corev1.Service, string]{API: api, Entries: ipsOf, Logger: slog.New(slog.DiscardHandler)}
			go source.Fill(t.Context(), o)
			synctest.Wait()
			requireRead(t, o, nil, want[0])
			time.Sleep(3 * LastingRefusal)
			requireRead(t, o, nil, want[1])
			isRepaired.Store(true)
			time.Sleep(3 * LastingRefusal)
			requireRead(t, o, map[string][]string{"red/web": {"a"}}, Listed)
		})
	}
}
