// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package proc

import (
	"encoding/json"
	"maps"
	"sync"
)

// Table holds running processes by name. It is marshaled as a JSON object.
type Table struct {
	mu        sync.Mutex // guards processes
	processes map[string]*Process
}

// Get returns the named process, or nil.
func (t *Table) Get(name string) *Process {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.processes[name]
}

// Alive reports whether the named process is running.
func (t *Table) Alive(name string) bool {
	p := t.Get(name)
	return p != nil && p.Alive()
}

// Set stores a process under a name, or removes the name if the process is nil.
func (t *Table) Set(name string, p *Process) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p == nil {
		delete(t.processes, name)
		return
	}
	if t.processes == nil {
		t.processes = map[string]*Process{}
	}
	t.processes[name] = p
}

// All returns all processes in the table.
func (t *Table) All() map[string]*Process {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.processes)
}

// MarshalJSON implements json.Marshaler.
func (t *Table) MarshalJSON() ([]byte, error) { return json.Marshal(t.All()) }

// UnmarshalJSON implements json.Unmarshaler.
func (t *Table) UnmarshalJSON(data []byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return json.Unmarshal(data, &t.processes)
}
