// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package nicowner records which program on a node owns a NIC, so that the network driver and the CNI plugin do not
// both give it to a pod. Ownership is a file and not a kernel lock, because it outlasts the process that took it. The
// files are under /run, so no NIC is owned after a reboot.
package nicowner

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/statedir"
)

// Default is the node's directory of owner files.
const Default Dir = "/run/cilium/networkdriver/nics"

const (
	suffix = ".json"
	// maxSize limits an owner file's size. A real file is much smaller.
	maxSize = 64 << 10
)

// Dir is a directory with one file for each NIC that has an owner. A NIC is identified by a key that all programs
// compute alike.
//
// A program must serialize its own calls for one NIC. Different programs can call concurrently.
type Dir string

// Owner describes who owns a NIC.
type Owner struct {
	// Program is the program that must release the NIC.
	Program string `json:"program"`
	// For describes, for messages, what the program uses the NIC for.
	For string `json:"for"`
}

func (o Owner) String() string { return o.Program + " has it for " + o.For }

// TakenError reports that another program owns the NIC.
type TakenError struct {
	Key   string
	Owner Owner
}

func (e *TakenError) Error() string { return fmt.Sprintf("NIC %s is taken: %s", e.Key, e.Owner) }

// Claim makes the program the NIC's owner. If the program owns the NIC already, Claim updates the description and first
// is false. If another program owns the NIC, the error wraps a [TakenError].
func (d Dir) Claim(key string, by Owner) (first bool, err error) {
	data, err := json.Marshal(by)
	if err == nil {
		first, err = d.claim(key, by, data)
	}
	if err != nil {
		return false, fmt.Errorf("take NIC %s for %s: %w", key, by.Program, err)
	}
	return first, nil
}

func (d Dir) claim(key string, by Owner, data []byte) (first bool, err error) {
	if err := statedir.Make(string(d)); err != nil {
		return false, err
	}
	// The file gets its final name only when it is complete.
	tmp, err := os.CreateTemp(string(d), ".*.tmp")
	if err != nil {
		return false, err
	}
	defer os.Remove(tmp.Name())
	_, err = tmp.Write(data)
	if err := errors.Join(err, tmp.Close()); err != nil {
		return false, err
	}
	for {
		err := os.Link(tmp.Name(), d.path(key))
		if !errors.Is(err, fs.ErrExist) {
			return err == nil, err
		}
		owner, err := d.Owner(key)
		switch {
		case err != nil:
			return false, err
		case owner == nil: // the owner has released the NIC in the meantime
		case owner.Program != by.Program:
			return false, &TakenError{Key: key, Owner: *owner}
		default:
			return false, os.Rename(tmp.Name(), d.path(key))
		}
	}
}

// Release ends the program's ownership of a NIC. It does nothing if the program does not own the NIC.
func (d Dir) Release(key, program string) error {
	owner, err := d.Owner(key)
	if err == nil && owner != nil && owner.Program == program {
		err = os.Remove(d.path(key))
	}
	if err != nil {
		return fmt.Errorf("release NIC %s: %w", key, err)
	}
	return nil
}

// Owner returns the owner of a NIC, or nil if it has none.
func (d Dir) Owner(key string) (*Owner, error) {
	data, err := statedir.Read(d.path(key), maxSize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	owner := &Owner{}
	if err == nil {
		err = json.Unmarshal(data, owner)
	}
	if err == nil && owner.Program == "" {
		err = errors.New("the field program is missing")
	}
	if err != nil {
		return nil, problem.Errorf("read the NIC's owner from %s: %w", d.path(key), err).
			Fix("remove the file if no pod has the NIC")
	}
	return owner, nil
}

// Owned returns the keys of the NICs that a program owns. It skips unreadable files, because their owner is unknown.
func (d Dir) Owned(program string) (keys []string, err error) {
	entries, err := os.ReadDir(string(d))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the owners of NICs: %w", err)
	}
	for _, e := range entries {
		key, ok := strings.CutSuffix(e.Name(), suffix)
		if !ok {
			continue
		}
		if owner, err := d.Owner(key); err == nil && owner != nil && owner.Program == program {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// path returns the owner file of a NIC. Keys consist of kernel names, in which a slash is the only unsafe character.
func (d Dir) path(key string) string {
	return filepath.Join(string(d), strings.ReplaceAll(key, "/", "_")+suffix)
}
