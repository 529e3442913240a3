// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dra

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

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

// register creates new sockets for each attempt, until kubelet registers the driver.
func (d *Driver) register(ctx context.Context) (*server, error) {
	d.state.update(func(s *State) { s.Attempts = 0 })
	for attempt := 1; ; attempt++ {
		d.state.update(func(s *State) { s.Attempts = attempt })
		server, err := d.attempt(ctx)
		if ctx.Err() != nil {
			if server != nil {
				server.stop()
			}
			return nil, ctx.Err()
		}
		d.metrics.attempted(err)
		log := d.log.With(slog.Int("attempt", attempt), slog.Int("maxAttempts", d.config.MaxAttempts))
		if err == nil {
			log.Info("Registered with kubelet")
			d.metrics.setRegistered(true)
			d.state.update(func(s *State) { s.Registered, s.Attempts, s.RegistrationError, s.GaveUp = true, 0, nil, false })
			return server, nil
		}
		log.Warn("Registration with kubelet failed", slog.String("error", err.Error()))
		gaveUp := attempt >= d.config.MaxAttempts
		d.state.update(func(s *State) { s.RegistrationError, s.GaveUp = err, s.GaveUp || gaveUp })
		if gaveUp {
			return nil, d.config.gaveUp(fmt.Errorf("not registered with kubelet after %d attempts: %w", attempt, err))
		}
		if !concurrency.Sleep(ctx, d.config.RetryInterval) {
			return nil, ctx.Err()
		}
	}
}

// attempt creates the sockets and waits for kubelet. If the attempt fails, it removes the sockets.
func (d *Driver) attempt(ctx context.Context) (*server, error) {
	server, err := d.startServer(ctx)
	if err != nil {
		return nil, err
	}
	if err := server.waitRegistered(ctx, d.config.Timeout); err != nil {
		server.stop()
		return nil, err
	}
	return server, nil
}
