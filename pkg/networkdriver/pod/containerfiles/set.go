// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package containerfiles keeps the files that the container runtime reads for a claim in their desired state.
//
// Two subpackages decide what those files contain: cdi for the gate, and metadata for the device metadata that pods
// read. Subpackage gatehook is the program that the runtime runs as part of the gate.
package containerfiles

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/statedir"
	"github.com/cilium/networkdriver/pkg/statedir/atomicfile"
)

// repairInterval is how often files are compared with their desired state.
const repairInterval = 10 * time.Second

// Kind defines how one kind of file is written and removed.
type Kind struct {
	// Name names the kind in errors, such as "CDI spec file".
	Name string
	// Write replaces the file atomically, and creates its directory if necessary.
	Write func(path string, data []byte) error
	// Remove removes the file. It may return an error that wraps [fs.ErrNotExist].
	Remove func(path string) error
}

// File is one file and its desired content.
type File struct {
	Kind Kind
	Path string
	Data []byte
}

// Set holds the desired state of groups of files. [Set.Write] and [Set.Remove] change the files before they return,
// because a container may start immediately afterwards. [Set.Repair] retries what failed and undoes external changes.
//
// A Set is not safe for concurrent use. Its owner's lock also guards the files.
type Set struct {
	log      *slog.Logger
	onChange func()
	groups   map[string]*group
	// dirs has the directories of all files. They are few, and do not depend on the claim.
	dirs  []string
	watch dirWatch
	// hasFailed is true if a group may not be in its desired state although nobody has changed its files.
	hasFailed bool
}

// group is a list of files in which each file depends on those before it.
type group struct {
	files []File
	// removed means that the files must not exist. The group is dropped once they are gone.
	removed bool
	// err is why the files are not in their desired state.
	err error
	// verified holds the inode of each file as it was when its content was last found correct.
	verified map[string]inode
}

// inode changes whenever a file is written or replaced.
type inode struct {
	number  uint64
	size    int64
	changed unix.Timespec
}

// NewSet returns an empty set. It calls onChange whenever the result of [Set.Err] changes.
func NewSet(log *slog.Logger, onChange func()) *Set {
	return &Set{log: log, onChange: onChange, groups: map[string]*group{}}
}

// Write replaces the group with the given key and writes its files in order, up to the first error. It does not touch a
// file that is already correct, because runtimes rescan the whole CDI directory after each change.
func (s *Set) Write(key string, files ...File) error { return s.replace(key, files, false) }

// Remove replaces the group with the given key and removes the files in reverse order, up to the first error. The files
// may have been written by a previous run of the agent.
func (s *Set) Remove(key string, files ...File) error { return s.replace(key, files, true) }

func (s *Set) replace(key string, files []File, removed bool) error {
	g := s.groups[key]
	if g == nil {
		g = &group{}
		s.groups[key] = g
	}
	g.files = files
	g.removed = removed
	g.verified = map[string]inode{}
	for _, file := range files {
		if dir := filepath.Dir(file.Path); !slices.Contains(s.dirs, dir) {
			s.dirs = append(s.dirs, dir)
		}
	}
	_, err := s.sync(key, g)
	return err
}

// Repair brings all files to their desired state.
func (s *Set) Repair() {
	if !s.watch.Changed(s.dirs...) && !s.hasFailed {
		return
	}
	s.hasFailed = false
	for key, g := range s.groups {
		written, _ := s.sync(key, g) // sync logs the error and keeps it for Err
		for _, path := range written {
			s.log.Info("Restored a missing or modified container file", "file", path)
		}
	}
}

// Err returns why files are not in their desired state, or nil.
func (s *Set) Err() error {
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(s.groups)) {
		errs = append(errs, s.groups[key].err)
	}
	return errors.Join(errs...)
}

// List returns the sorted names of the files that are in dir or that Repair would write there. Callers use it to find
// the files of deleted claims. A missing directory is not an error.
func (s *Set) List(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	var names []string
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	for _, g := range s.groups {
		for _, file := range g.files {
			if !g.removed && filepath.Dir(file.Path) == filepath.Clean(dir) {
				names = append(names, filepath.Base(file.Path))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// sync brings one group to its desired state and records the result. It returns the paths that it wrote.
func (s *Set) sync(key string, g *group) (written []string, err error) {
	if g.removed {
		if err = g.remove(); err == nil {
			delete(s.groups, key)
		}
	} else {
		written, err = g.write()
	}
	s.hasFailed = s.hasFailed || err != nil
	if SameError(g.err, err) {
		return written, err
	}
	g.err = err
	path := g.files[len(g.files)-1].Path
	if err != nil {
		s.log.Error("Cannot update container file, retrying", "file", path, "error", err)
	} else {
		s.log.Info("Container file is up to date again", "file", path)
	}
	s.onChange()
	return written, err
}

func (g *group) write() (written []string, _ error) {
	for _, file := range g.files {
		if g.isCorrect(file) {
			continue
		}
		if err := file.Kind.Write(file.Path, file.Data); err != nil {
			return written, fmt.Errorf("write %s: %w", file.Kind.Name, err)
		}
		written = append(written, file.Path)
	}
	return written, nil
}

// isCorrect reads the file only if its inode has changed, which makes the periodic repair several times cheaper.
func (g *group) isCorrect(file File) bool {
	var st unix.Stat_t
	if unix.Lstat(file.Path, &st) != nil {
		return false
	}
	now := inode{st.Ino, st.Size, st.Ctim}
	if g.verified[file.Path] == now {
		return true
	}
	present, err := statedir.Read(file.Path, int64(len(file.Data))+1)
	correct := err == nil && bytes.Equal(present, file.Data)
	// File times are coarse, so a write just after a recent one may not change the inode.
	if correct && time.Since(time.Unix(st.Ctim.Unix())) > time.Second {
		g.verified[file.Path] = now
	}
	return correct
}

func (g *group) remove() error {
	for _, file := range slices.Backward(g.files) {
		if err := file.Kind.Remove(file.Path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", file.Kind.Name, err)
		}
	}
	return nil
}

// SameError reports whether both errors are nil or have the same message.
func SameError(a, b error) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	return a.Error() == b.Error()
}

// RepairLoop calls repair immediately and then every ten seconds, until the context is done. Meanwhile, [Set.Repair]
// reads the files only if the kernel has reported a change. RepairLoop needs no lock.
func (s *Set) RepairLoop(ctx context.Context, repair func()) {
	defer s.watch.Start()()
	repair()
	for concurrency.Sleep(ctx, repairInterval) {
		repair()
	}
}

// WriteSpec atomically writes a CDI spec file that everyone can read, and creates its directory if necessary. The file
// is not synced: that would delay the pod's start, and kubelet prepares every claim again after a power failure.
func WriteSpec(path string, data []byte, opts ...atomicfile.Option) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, data, 0o644, opts...)
}
