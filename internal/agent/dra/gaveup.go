// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dra

import (
	"context"
	"os"
	"path/filepath"

	"github.com/cilium/networkdriver/internal/util/pause"
)

// gaveUpError says that the attempts to register are used up.
type gaveUpError struct {
	error
	// folder is kubelet's registration folder, and was how it looked after the last attempt: nil if it could not be seen.
	folder string
	was    os.FileInfo
}

// gaveUp is called when the driver's own socket is gone, so that this is no change of the folder.
func (c Config) gaveUp(err error) *gaveUpError {
	registrar, _ := c.socketPaths()
	folder := filepath.Dir(registrar)
	was, _ := os.Stat(folder)
	return &gaveUpError{error: err, folder: folder, was: was}
}

func (e *gaveUpError) Unwrap() error { return e.error }

// AwaitChange returns when the registration folder has changed since the last attempt, or the context ends. It looks instead of
// watching by inotify, which says nothing of a folder that is not there yet or that something is mounted over.
func (e *gaveUpError) AwaitChange(ctx context.Context) {
	for pause.For(ctx, socketCheckInterval) && !e.changed() {
	}
}

func (e *gaveUpError) changed() bool {
	now, _ := os.Stat(e.folder)
	if now == nil || e.was == nil {
		return now != nil
	}
	return !os.SameFile(now, e.was) || !now.ModTime().Equal(e.was.ModTime()) || now.Mode() != e.was.Mode()
}
