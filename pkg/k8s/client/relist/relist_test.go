// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package relist

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
)

// server counts lists, and ends each watch at its timeout.
type server struct {
	t          *testing.T
	streams    bool
	lists      atomic.Int32
	down, busy atomic.Bool
	current    atomic.Pointer[watch.RaceFreeFakeWatcher]
}

func (s *server) IsWatchListSemanticsUnSupported() bool { return !s.streams }

func (s *server) List(options metav1.ListOptions) (runtime.Object, error) {
	if s.down.Load() {
		return nil, syscall.ECONNREFUSED
	}
	assert.Empty(s.t, options.ResourceVersion, "a restored server may never reach that version")
	s.lists.Add(1)
	return &corev1.PodList{ListMeta: metav1.ListMeta{ResourceVersion: "7"}}, nil
}

func (s *server) Watch(options metav1.ListOptions) (watch.Interface, error) {
	if s.down.Load() {
		return nil, syscall.ECONNREFUSED
	}
	if s.busy.Load() {
		time.Sleep(20 * time.Second)
		return nil, apierrors.NewTooManyRequests("busy", 1)
	}
	w := watch.NewRaceFreeFake()
	if options.SendInitialEvents != nil {
		_, _ = s.List(options)
		w.Action(watch.Bookmark, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			ResourceVersion: "7", Annotations: map[string]string{metav1.InitialEventsAnnotationKey: "true"},
		}})
	}
	time.AfterFunc(time.Duration(*options.TimeoutSeconds)*time.Second, w.Stop)
	s.current.Store(w)
	return w, nil
}

func TestListsAgainOnlyAfterALoss(t *testing.T) {
	for _, streams := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := &server{t: t, streams: streams}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			r := cache.NewReflector(AfterLoss(s), &corev1.Pod{}, cache.NewStore(cache.MetaNamespaceKeyFunc), 0)
			// Run would report errors to a handler that needs the real clock.
			go wait.UntilWithContext(ctx, func(ctx context.Context) { _ = r.ListAndWatchWithContext(ctx) }, time.Second)
			time.Sleep(time.Minute)
			s.current.Load().Stop()
			time.Sleep(time.Minute)
			require.EqualValues(t, 2, s.lists.Load(), "a watch has ended early")

			time.Sleep(time.Hour)
			require.EqualValues(t, 2, s.lists.Load(), "watches have reached their timeouts")

			s.busy.Store(true)
			time.Sleep(11 * time.Minute)
			s.busy.Store(false)
			time.Sleep(3 * time.Minute)
			require.EqualValues(t, 2, s.lists.Load(), "the server was busy at a timeout")

			s.down.Store(true)
			time.Sleep(11 * time.Minute)
			s.down.Store(false)
			time.Sleep(3 * time.Minute)
			require.EqualValues(t, 3, s.lists.Load(), "the server was down at a timeout")
		})
	}
}
