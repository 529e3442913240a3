// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/statedir"
)

// sizeofHop is the size of struct rtnexthop and of struct nexthop_grp.
const sizeofHop = 8

// hop is a next hop of a multipath route, or a member of a nexthop group.
type hop struct {
	message
	// ID identifies the hop within its set. It has no interface index, because a driver rebind changes that.
	ID string `json:"id"`
	// Own is true if the hop is on the recorded link.
	Own bool `json:"own,omitempty"`
}

func isOwn(h hop) bool { return h.Own }

// hopSet is a multipath route or a nexthop group. Its links leave and return in any order, so each link restores only
// its own hops, into whatever the kernel has at that time.
type hopSet struct {
	// message is the route or the group without its hops.
	message
	// ID identifies the route or the group.
	ID   string `json:"id"`
	Hops []hop  `json:"hops"`
}

// isRelated reports whether two sets are states of one route or group.
func (s hopSet) isRelated(other hopSet) bool {
	return s.ID == other.ID && slices.ContainsFunc(s.Hops, func(h hop) bool { return indexOf(other.Hops, h) >= 0 })
}

func indexOf(hops []hop, wanted hop) int {
	return slices.IndexFunc(hops, func(h hop) bool { return h.ID == wanted.ID })
}

// with returns the set with the recorded hops that it lacks and that wanted selects, in the recorded order.
func (s hopSet) with(recorded []hop, wanted func(hop) bool) hopSet {
	// The kernel reports a route with one hop left as an ordinary route, which has no weight.
	unweighted := len(s.Hops) == 1 && len(s.Header) == unix.SizeofRtMsg
	rest := slices.Clone(s.Hops)
	s.Hops = nil
	for _, h := range recorded {
		if i := indexOf(rest, h); i >= 0 {
			present := rest[i]
			if unweighted {
				present.message = present.clone()
				present.Header[hopWeight] = h.Header[hopWeight]
			}
			s.Hops = append(s.Hops, present)
			rest = slices.Delete(rest, i, i+1)
		} else if wanted(h) {
			s.Hops = append(s.Hops, h)
		}
	}
	s.Hops = append(s.Hops, rest...)
	return s
}

func (s hopSet) hasDamagedHop() bool {
	return slices.ContainsFunc(s.Hops, func(h hop) bool { return len(h.Header) != sizeofHop })
}

// absentHops holds the sets that were recorded for the links that are in pods. Without them, the last link of a
// multipath route would record an ordinary route.
type absentHops []hopSet

// complete adds the hops that the set lacks only because their links are in pods.
func (a absentHops) complete(s hopSet) hopSet {
	for _, recorded := range a {
		if recorded.isRelated(s) {
			s = s.with(recorded.Hops, func(hop) bool { return true })
		}
	}
	return s
}

// hopFiles is a directory in which the programs of a node keep [absentHops], in one file for each link.
type hopFiles string

const hopSuffix = ".hops"

// locked runs do while no other goroutine or program changes a multipath route or a group.
func (d hopFiles) locked(do func() error) error {
	if err := statedir.Make(string(d)); err != nil {
		return err
	}
	dir, err := os.Open(string(d))
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", d, err)
	}
	return do()
}

func (d hopFiles) fileOf(c *Config) string {
	return filepath.Join(string(d), filepath.Base(c.Name)+hopSuffix)
}

func (d hopFiles) write(c *Config) error {
	data, err := json.Marshal(slices.Concat(c.Multipath, c.Groups))
	if err != nil {
		return err
	}
	return statedir.Write(d.fileOf(c), data)
}

func (d hopFiles) read() (all absentHops, _ error) {
	files, err := filepath.Glob(filepath.Join(string(d), "*"+hopSuffix))
	for _, file := range files {
		var sets []hopSet
		data, err := statedir.Read(file, maxDecodedSize)
		if err == nil {
			err = json.Unmarshal(data, &sets)
		}
		if err == nil && slices.ContainsFunc(sets, hopSet.hasDamagedHop) {
			err = errors.New("a next hop is incomplete")
		}
		if err != nil {
			return nil, problem.Errorf("read %s: %w", file, err).Fix("remove the file")
		}
		all = append(all, sets...)
	}
	for _, s := range all {
		for i := range s.Hops {
			s.Hops[i].Own = false
		}
	}
	return all, err
}
