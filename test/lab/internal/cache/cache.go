// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package cache stores what the lab builds and downloads. Each artifact has a directory that is named after a hash of
// its inputs. Changed inputs lead to a new directory, so an artifact is never stale and never built twice.
package cache

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Cache is a directory of artifacts.
type Cache struct {
	Dir string
}

// Artifact identifies a build result by its name and inputs.
type Artifact struct {
	Name   string
	Inputs []string // everything that the result depends on, in a fixed order
}

// Path returns the artifact's directory, whether or not it exists yet.
func (c Cache) Path(a Artifact) string {
	h := sha256.New()
	for _, in := range a.Inputs {
		fmt.Fprintf(h, "%d:%s", len(in), in)
	}
	return filepath.Join(c.Dir, a.Name, hex.EncodeToString(h.Sum(nil))[:16])
}

// Has reports whether the artifact exists.
func (c Cache) Has(a Artifact) bool {
	_, err := os.Stat(c.Path(a))
	return err == nil
}

// Ensure returns the artifact's directory. If the artifact is missing, Ensure calls fill on a temporary directory and
// renames that into place on success. It waits for any other process that is building an artifact of the same name.
func (c Cache) Ensure(
	ctx context.Context, a Artifact, fill func(ctx context.Context, dir string) error,
) (string, error) {
	path := c.Path(a)
	if c.Has(a) {
		return path, nil
	}
	unlock, err := c.Lock(a.Name)
	if err != nil {
		return "", fmt.Errorf("%s: %w", a.Name, err)
	}
	defer unlock()
	if c.Has(a) { // the previous holder of the lock built it
		return path, nil
	}
	partial := path + ".partial"
	if err := os.RemoveAll(partial); err != nil {
		return "", err
	}
	if err := os.Mkdir(partial, 0o755); err != nil {
		return "", err
	}
	if err := fill(ctx, partial); err != nil {
		return "", fmt.Errorf("%s: %w", a.Name, err)
	}
	return path, os.Rename(partial, path)
}

// Lock creates a directory of the cache, and waits until no other caller holds its lock.
func (c Cache) Lock(name string) (unlock func(), err error) {
	path := filepath.Join(c.Dir, name, "lock")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		f.Close()
		return nil, fmt.Errorf("locking %s: %w", path, err)
	}
	return func() { f.Close() }, nil
}

// FileInputs returns the names and contents of files as inputs.
func FileInputs(paths ...string) ([]string, error) {
	var inputs []string
	for _, p := range paths {
		data, err := os.ReadFile(p)
		if err != nil {
			return nil, err
		}
		inputs = append(inputs, filepath.Base(p), string(data))
	}
	return inputs, nil
}
