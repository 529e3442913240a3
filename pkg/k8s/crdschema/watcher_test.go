// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package crdschema

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/hive/cell"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/cilium/networkdriver/api/crds"
	"github.com/cilium/networkdriver/pkg/k8s/client"
)

func generated(t *testing.T) []definition {
	raw, err := json.Marshal(crds.Objects())
	require.NoError(t, err)
	var all []definition
	require.NoError(t, json.Unmarshal(raw, &all))
	return all
}

func (d *definition) root() *fieldSchema { return d.Spec.Versions[0].Schema.OpenAPIV3Schema }

// The generated CRDs pass the check, and fail it without any one of their fields.
func TestEveryFieldCounts(t *testing.T) {
	types, err := kinds()
	require.NoError(t, err)
	all := generated(t)
	require.Len(t, all, len(types))
	for _, d := range all {
		goType := types[d.Spec.Names.Kind]
		require.Equal(t, Version, d.Labels[VersionLabel], "run make generate for %s", d.Name)
		require.Empty(t, d.check(goType))
		var removeEach func(s *fieldSchema, path string)
		removeEach = func(s *fieldSchema, path string) {
			if s == nil || s.PreserveUnknownFields {
				return
			}
			removeEach(s.Items, path)
			removeEach(s.AdditionalProperties, path)
			for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
				field := s.Properties[name]
				delete(s.Properties, name)
				want := result{problem: "is outdated and lacks the field " + path + name, isOutdated: true}
				require.Equal(t, want, d.check(goType), d.Name)
				s.Properties[name] = field
				removeEach(field, path+name+".")
			}
		}
		removeEach(d.root(), "")
		d.root().Properties["ofNewerRelease"] = &fieldSchema{}
		require.Empty(t, d.check(goType))
		d.Spec.Versions[0].Served = false
		require.Equal(t, "does not serve version v2alpha1", d.check(goType).problem)
	}
}

func TestWatcher(t *testing.T) {
	// The default handler sleeps according to the real clock.
	handlers := utilruntime.ErrorHandlers
	utilruntime.ErrorHandlers = nil
	t.Cleanup(func() { utilruntime.ErrorHandlers = handlers })
	synctest.Test(t, func(t *testing.T) {
		var g Watcher
		var permitted atomic.Bool
		var started, running atomic.Int32
		ctx := t.Context()
		events := watch.NewFake()
		good := generated(t)
		pruned := &generated(t)[0]
		delete(pruned.root().Properties, "spec")
		health, _ := cell.NewSimpleHealth()
		go g.follow(ctx, health, slog.New(slog.DiscardHandler), client.ListWatcher{
			List: func(context.Context, metav1.ListOptions) (runtime.Object, error) {
				if !permitted.Load() {
					return nil, apierrors.NewForbidden(Resource.GroupResource(), "", errors.New("no rule"))
				}
				return &definitionList{Items: good}, nil
			},
			Watch: func(context.Context, metav1.ListOptions) (watch.Interface, error) { return events, nil },
		})
		go g.WhileUsable(ctx, func(ctx context.Context) error {
			started.Add(1)
			running.Add(1)
			defer running.Add(-1)
			<-ctx.Done()
			return ctx.Err()
		})
		requireRefused := func(text string) {
			t.Helper()
			synctest.Wait()
			_, err := protected{watcher: &g}.RoundTrip(httptest.NewRequest(http.MethodGet, "/", nil))
			require.ErrorContains(t, err, text)
			require.Zero(t, running.Load())
		}
		requireRun := func(number int32) {
			t.Helper()
			time.Sleep(time.Minute)
			require.NoError(t, g.Check(ctx))
			require.Equal(t, []int32{number, 1}, []int32{started.Load(), running.Load()})
		}

		requireRefused("apply this release's RBAC rules")
		permitted.Store(true)
		requireRun(1)
		events.Modify(&good[0])
		requireRun(1)

		events.Modify(pruned)
		requireRefused("lacks the field spec; repair it with: helm upgrade")
		state, _ := g.State()
		require.True(t, state.IsOutdated)
		events.Modify(&good[0])
		requireRefused("lacks the field spec") // An API server may still use the former schema.
		requireRun(2)

		events.Delete(&good[0]) // A changed label also causes this event.
		requireRefused("is missing, outdated or Cilium's own")
		state, _ = g.State()
		require.False(t, state.IsOutdated)
	})
}
