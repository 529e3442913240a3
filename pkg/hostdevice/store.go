// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cilium/networkdriver/pkg/statedir"
)

// store keeps the record of each attachment in a separate file, so that a damaged record does not affect the others.
type store struct{ dir string }

func openStore(dir string) (*store, error) {
	s := &store{dir: dir}
	for _, d := range []string{s.records(), s.locks()} {
		if err := statedir.Make(d); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *store) records() string { return filepath.Join(s.dir, "attachments") }
func (s *store) locks() string   { return filepath.Join(s.dir, "locks") }

func (s *store) path(a attachment) string { return filepath.Join(s.records(), a.file()) }

// load returns the attachment's record, or nil if there is none.
func (s *store) load(a attachment) (*record, error) {
	data, err := statedir.Read(s.path(a), maxRecordSize)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case errors.Is(err, statedir.ErrNotFile):
		err = &brokenError{file: s.path(a), err: err}
	}
	if err != nil {
		return nil, fmt.Errorf("read the record of container %s, interface %s: %w", a.containerID, a.ifName, err)
	}
	r, err := decodeRecord(data)
	if err == nil && r.attachment() != a {
		err = errors.New("it belongs to another attachment")
	}
	if err != nil {
		return nil, &brokenError{file: s.path(a), err: err}
	}
	return r, nil
}

// brokenError reports that a file does not contain a valid record.
type brokenError struct {
	file string
	err  error
}

func (e *brokenError) Error() string { return fmt.Sprintf("record %s is broken: %v", e.file, e.err) }
func (e *brokenError) Unwrap() error { return e.err }

// list returns all readable records, and an error for each of the others.
func (s *store) list() (records []*record, broken []error, err error) {
	entries, err := os.ReadDir(s.records())
	if err != nil {
		return nil, nil, fmt.Errorf("list the records: %w", err)
	}
	for _, e := range entries {
		id, ifName, ok := strings.Cut(strings.TrimSuffix(e.Name(), recordSuffix), "@")
		if !ok || !strings.HasSuffix(e.Name(), recordSuffix) || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		r, err := s.load(attachment{id, ifName})
		if err != nil {
			broken = append(broken, err)
		} else if r != nil { // nil means that the record was deleted after the listing
			records = append(records, r)
		}
	}
	return records, broken, nil
}

// save writes a record atomically, even if the machine crashes. The caller holds the NIC's lock.
func (s *store) save(r *record) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("record the attachment of container %s, interface %s: %w", r.ContainerID, r.IfName, err)
		}
	}()
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return statedir.Write(s.path(r.attachment()), data)
}

// remove deletes an attachment's record, if there is one, and the temporary file of a killed writer.
func (s *store) remove(a attachment) error {
	if err := statedir.Remove(s.path(a)); err != nil {
		return fmt.Errorf("remove the record of container %s, interface %s: %w", a.containerID, a.ifName, err)
	}
	return nil
}

// sweep deletes the temporary files of killed writers, once they are too old to belong to a running writer.
func (s *store) sweep() error {
	tmps, err := filepath.Glob(filepath.Join(s.records(), ".*.tmp"))
	if err != nil {
		return err
	}
	for _, path := range tmps {
		if info, err := os.Stat(path); err == nil && time.Since(info.ModTime()) > abandonedAfter {
			if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("remove an abandoned temporary file: %w", err)
			}
		}
	}
	return nil
}

// writable checks that records can be written, by writing a temporary file.
func (s *store) writable() error {
	f, err := os.CreateTemp(s.records(), ".writable-*.tmp")
	if err != nil {
		return err
	}
	_, err = f.WriteString("x")
	return errors.Join(err, f.Close(), os.Remove(f.Name()))
}
