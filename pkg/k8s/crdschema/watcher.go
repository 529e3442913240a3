// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package crdschema

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/cilium/hive/cell"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/client"
)

// recoveryDelay gives all API servers time to load a repaired CRD, which they do only after they have stored it.
const recoveryDelay = 2 * time.Second

// State is the result of the check.
type State struct {
	// Known is false until the API server has answered. During a later outage, the last result stays.
	Known bool
	// Problem states what is wrong and how to repair it. It is empty if the CRDs are usable.
	Problem string
	// Cause is the part of Problem that [Repair] removes. It is empty if the CRDs could not be checked.
	Cause string
	// IsOutdated is true if the CRD that Problem names is the driver's own, but lacks a field of this release.
	IsOutdated bool

	// repairs counts how often the CRDs have become usable again. Objects that were read before may lack fields.
	repairs int
}

// Watcher follows the driver's CRDs with one watch, and keeps other components from using them while they are not
// usable. The zero Watcher is ready to use.
type Watcher struct {
	state concurrency.Watchable[State]
}

// State returns the current result, and a channel that is closed when the result changes.
func (w *Watcher) State() (State, <-chan struct{}) { return w.state.Get() }

// Run follows the CRDs until ctx is canceled.
func (w *Watcher) Run(ctx context.Context, health cell.Health, log *slog.Logger, config *rest.Config) error {
	api, err := newListWatcher(config)
	if err != nil {
		return err
	}
	return w.follow(ctx, health, log, api)
}

func (w *Watcher) follow(ctx context.Context, health cell.Health, log *slog.Logger, api client.ListWatcher) error {
	types, err := kinds()
	if err != nil {
		return err
	}
	seen := &store{types: types, results: map[string]result{}}
	list := func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		found, err := api.List(ctx, options)
		// A restarting API server briefly refuses everything, so a refusal does not replace an earlier result.
		if state, _ := w.State(); apierrors.IsForbidden(err) && !state.Known {
			seen.state.Set(State{Known: true, Problem: "cannot check the CRDs; apply this release's RBAC rules: " + err.Error()})
		}
		return found, err
	}
	var publishing sync.WaitGroup
	defer publishing.Wait()
	publishing.Go(panics.Guard(func() { w.publish(ctx, log, &seen.state) }))
	return client.Reflector{
		Logger: log, What: "the driver's CRDs", Resource: Resource.GroupResource(), Selector: fields.Everything(),
		ListWatcher: client.ListWatcher{List: list, Watch: api.Watch}, Store: seen,
	}.Run(ctx, health)
}

// publish passes on a problem at once, and a repair after the recovery delay.
func (w *Watcher) publish(ctx context.Context, log *slog.Logger, seen *concurrency.Watchable[State]) {
	for ctx.Err() == nil {
		next, changed := seen.Get()
		current, _ := w.State()
		next.repairs = current.repairs
		var recovered <-chan time.Time
		switch {
		case next.Known == current.Known && next.Problem == current.Problem:
		case next.Problem == "" && current.Problem != "":
			recovered = time.After(recoveryDelay)
		default:
			w.set(log, next)
		}
		select {
		case <-recovered:
			log.Info("The driver's CRDs were repaired")
			next.repairs++
			w.set(log, next)
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (w *Watcher) set(log *slog.Logger, state State) {
	if state.Problem != "" {
		log.Error("The driver's CRDs are not usable; running pods keep their devices", "reason", state.Problem)
	}
	w.state.Set(state)
}

// await waits for a state that accept approves.
func (w *Watcher) await(ctx context.Context, accept func(State) bool) (State, error) {
	for {
		state, changed := w.State()
		if accept(state) {
			return state, nil
		}
		if !concurrency.Wait(ctx, changed) {
			return state, fmt.Errorf("wait for the driver's CRDs: %w", ctx.Err())
		}
	}
}

// Check waits for the first result, and returns an error unless the CRDs are usable. It makes no request.
func (w *Watcher) Check(ctx context.Context) error {
	state, err := w.await(ctx, func(s State) bool { return s.Known })
	if state.Problem != "" {
		return errors.New(state.Problem)
	}
	return err
}

// WhileUsable calls run each time the CRDs become usable, and cancels run's context when they no longer are. Each call
// must read its objects again. WhileUsable returns when ctx is canceled, or with the result of a call that returns by
// itself.
func (w *Watcher) WhileUsable(ctx context.Context, run func(context.Context) error) error {
	for ctx.Err() == nil {
		start, err := w.await(ctx, func(s State) bool { return s.Known && s.Problem == "" })
		if err != nil {
			break
		}
		usable, cancel := context.WithCancel(ctx)
		go panics.Guard(func() {
			defer cancel()
			_, _ = w.await(usable, func(s State) bool { return s.Problem != "" || s.repairs != start.repairs })
		})()
		err = run(usable)
		interrupted := usable.Err() != nil
		cancel()
		if !interrupted {
			return err
		}
	}
	return nil
}

// Protect returns a copy of config whose requests fail unless the CRDs are usable.
func (w *Watcher) Protect(config *rest.Config) *rest.Config {
	config = rest.CopyConfig(config)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return protected{w, next} })
	return config
}

type protected struct {
	watcher *Watcher
	next    http.RoundTripper
}

// RoundTrip implements [http.RoundTripper].
func (p protected) RoundTrip(request *http.Request) (*http.Response, error) {
	if err := p.watcher.Check(request.Context()); err != nil {
		if request.Body != nil {
			request.Body.Close()
		}
		return nil, err
	}
	return p.next.RoundTrip(request)
}

// WrappedRoundTripper lets client-go close the connections of the next transport.
func (p protected) WrappedRoundTripper() http.RoundTripper { return p.next }
