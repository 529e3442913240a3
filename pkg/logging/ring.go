// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package logging keeps the latest log lines for bug reports, and keeps retry loops from flooding the log.
package logging

import (
	"bytes"
	"sync"
)

const (
	// RingSize is how many bytes of lines are kept.
	RingSize = 512 << 10
	// maxLine is how many bytes of one line are kept.
	maxLine = 8 << 10
)

// Ring is a fixed-size buffer of the most recent lines. Loggers write to it in addition to the real log.
type Ring struct {
	mu   sync.Mutex // guards the fields below
	data []byte     // grows to size; after that, the oldest bytes are overwritten
	next int        // the next write position once data is full
	size int
}

// NewRing returns an empty ring of [RingSize].
func NewRing() *Ring { return &Ring{size: RingSize} }

// Write implements [io.Writer]. It stores one line, which must end in a newline. It never fails.
func (r *Ring) Write(line []byte) (int, error) {
	kept := line
	if len(kept) > maxLine {
		kept = append(bytes.Clone(kept[:maxLine]), " [cut]\n"...)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if space := r.size - len(r.data); space > 0 {
		n := min(space, len(kept))
		r.data = append(r.data, kept[:n]...)
		kept = kept[n:]
	}
	for len(kept) > 0 {
		n := copy(r.data[r.next:], kept)
		r.next = (r.next + n) % r.size
		kept = kept[n:]
	}
	return len(line), nil
}

// Lines returns the complete lines in the buffer, oldest first.
func (r *Ring) Lines() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.data) < r.size {
		return bytes.Clone(r.data)
	}
	all := append(bytes.Clone(r.data[r.next:]), r.data[:r.next]...)
	_, whole, _ := bytes.Cut(all, []byte("\n")) // the first line may be partly overwritten
	return whole
}
