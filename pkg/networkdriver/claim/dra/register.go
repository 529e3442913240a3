// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

// gaveUpError means that all registration attempts failed.
type gaveUpError struct {
	error
	// dir is kubelet's registration directory. before is its state after the last attempt, or nil if Stat failed.
	dir    string
	before os.FileInfo
}

// gaveUp wraps err and records the state of the registration directory. Call it after the driver's own socket is
// removed, so that the removal does not count as a change.
func (c Config) gaveUp(err error) *gaveUpError {
	registrar, _ := c.socketPaths()
	dir := filepath.Dir(registrar)
	before, _ := os.Stat(dir)
	return &gaveUpError{error: err, dir: dir, before: before}
}

func (e *gaveUpError) Unwrap() error { return e.error }

// AwaitChange returns when the registration directory has changed since the last attempt, or when the context is done.
// It polls, because inotify reports nothing for a directory that does not exist yet or that is mounted over.
func (e *gaveUpError) AwaitChange(ctx context.Context) {
	for concurrency.Sleep(ctx, socketCheckInterval) && !e.changed() {
	}
}

func (e *gaveUpError) changed() bool {
	now, _ := os.Stat(e.dir)
	if now == nil || e.before == nil {
		return now != nil
	}
	return !os.SameFile(now, e.before) || !now.ModTime().Equal(e.before.ModTime()) || now.Mode() != e.before.Mode()
}

// register waits until kubelet registers the driver. The sockets stay between the attempts, because kubelet doubles its
// delay after each call that fails. On an overloaded node, a socket that came and went would never be registered.
func (d *Driver) register(ctx context.Context) (*server, error) {
	d.state.update(func(s *State) { s.Attempts = 0 })
	r := registration{Driver: d}
	for attempt := 1; ; attempt++ {
		d.state.update(func(s *State) { s.Attempts = attempt })
		log := d.log.With(slog.Int("attempt", attempt), slog.Int("maxAttempts", d.config.MaxAttempts))
		err := r.attempt(ctx)
		gaveUp := attempt >= d.config.MaxAttempts
		if err != nil && ctx.Err() == nil {
			d.metrics.attempted(err)
			log.Warn("Registration with kubelet failed", slog.String("error", err.Error()))
			d.state.update(func(s *State) {
				s.RegistrationError = err
				s.GaveUp = s.GaveUp || gaveUp
			})
			if r.pause(ctx, gaveUp) {
				err = nil
			}
		}
		switch {
		case ctx.Err() != nil:
			r.stop()
			return nil, ctx.Err()
		case err == nil:
			d.metrics.attempted(nil)
			log.Info("Registered with kubelet")
			d.metrics.setRegistered(true)
			d.state.update(func(s *State) {
				s.Registered = true
				s.Attempts = 0
				s.RegistrationError = nil
				s.GaveUp = false
			})
			return r.server, nil
		case gaveUp:
			r.stop()
			return nil, d.config.gaveUp(fmt.Errorf("not registered with kubelet after %d attempts: %w", attempt, err))
		}
	}
}

// registration has the sockets that wait for kubelet.
type registration struct {
	*Driver
	// server is nil while there are no sockets.
	server *server
}

// attempt creates the sockets unless they exist, and waits for kubelet.
func (r *registration) attempt(ctx context.Context) (err error) {
	if r.server == nil {
		r.server, err = r.startServer(ctx)
		if err != nil {
			return err
		}
	}
	return r.await(ctx, r.config.Timeout)
}

// pause lets the time after a failed attempt pass, and reports whether kubelet has registered the driver meanwhile.
func (r *registration) pause(ctx context.Context, isLast bool) bool {
	switch {
	case r.server != nil && isLast:
		return r.await(ctx, r.lastWait) == nil
	case r.server != nil:
		return r.await(ctx, r.config.RetryInterval) == nil
	case !isLast:
		concurrency.Sleep(ctx, r.config.RetryInterval)
	}
	return false
}

// await waits for kubelet. It removes the sockets if they no longer work.
func (r *registration) await(ctx context.Context, timeout time.Duration) error {
	err := r.server.waitRegistered(ctx, timeout)
	if _, mayRegister := errors.AsType[notYetError](err); err != nil && !mayRegister {
		r.stop()
	}
	return err
}

func (r *registration) stop() {
	if r.server != nil {
		r.server.stop()
		r.server = nil
	}
}
