// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package vlanfilter

import (
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/nic"
)

// Parents knows which interfaces of the node have a filter with one name, and for whom. It knows them by index, because
// another NIC can take the name of a parent. The caller serializes the calls.
type Parents struct {
	name   string
	kernel Kernel
	// users has the users of each filter by its parent. It lacks those of earlier agents until isRead is true.
	users  map[int]sets.Set[User]
	isRead bool
	// joined has the users that this agent has added. Their devices may still be on their way into the allocation table.
	joined sets.Set[User]
	// counted has the last reading of each filter's counter, and drops what all have gained under this agent.
	counted map[int]uint64
	drops   uint64
}

// NewParents returns the parents of the filters with the name, which has at most 15 characters.
func NewParents(name string) *Parents {
	return &Parents{name: name, users: map[int]sets.Set[User]{}, joined: sets.New[User](), counted: map[int]uint64{}}
}

func (p *Parents) filter(host *nic.Place, parent int) Filter {
	return Filter{Kernel: &p.kernel, Name: p.name, NS: host.NS, Index: parent}
}

// Has reports whether the parent has a filter for the user. Unlike the other methods, it may be called at any time.
func (p *Parents) Has(host *nic.Place, parent int, user User) (bool, error) {
	return p.filter(host, parent).Has(user)
}

// Join adds the user to the filter of the parent, and removes it from the filter of a former parent.
func (p *Parents) Join(host *nic.Place, parent int, user User) error {
	_ = p.read(host) // The drops of an earlier agent's filter must not count as new.
	for former, users := range p.users {
		if former != parent && users.Has(user) {
			_ = p.remove(host, former, user) // Leave tries again, and reports the failure.
		}
	}
	if err := p.filter(host, parent).Join(user); err != nil {
		return err
	}
	p.users[parent] = p.users[parent].Union(sets.New(user))
	p.joined.Insert(user)
	return nil
}

// Leave removes the user from every filter.
func (p *Parents) Leave(host *nic.Place, user User) (err error) {
	_ = p.read(host) // Another interface must not stop a release. Sweep removes a user that was not found.
	p.joined.Delete(user)
	for parent, users := range p.users {
		if users.Has(user) {
			err = errors.Join(err, p.remove(host, parent, user))
		}
	}
	return err
}

// Remove removes the filter of the parent, with all of its users.
func (p *Parents) Remove(host *nic.Place, parent int) error {
	_ = p.read(host) // Only this parent matters, and the next call asks it again.
	users, err := p.filter(host, parent).Users()
	if users == nil || err != nil {
		return err
	}
	p.joined = p.joined.Difference(users)
	return p.remove(host, parent, users.UnsortedList()...)
}

// Drops returns how many frames the filters have dropped since this agent has found or attached them.
func (p *Parents) Drops(host *nic.Place) uint64 {
	_ = p.read(host) // Sweep reports a failure.
	for parent := range p.users {
		p.count(host, parent)
	}
	return p.drops
}

func (p *Parents) count(host *nic.Place, parent int) {
	if now, err := p.filter(host, parent).Drops(); err == nil && now > p.counted[parent] {
		p.drops += now - p.counted[parent]
		p.counted[parent] = now
	}
}

// FormerUsers returns, by parent, the users that earlier agents have added. After an error, it returns those that it
// could read.
func (p *Parents) FormerUsers(host *nic.Place) (map[int]sets.Set[User], error) {
	err := p.read(host)
	former := map[int]sets.Set[User]{}
	for parent, users := range p.users {
		former[parent] = users.Difference(p.joined)
	}
	return former, err
}

// RemoveFormer removes users that [Parents.FormerUsers] has returned, except for those that have joined or left since.
// It removes the filter with its last user.
func (p *Parents) RemoveFormer(host *nic.Place, parent int, users sets.Set[User]) error {
	present, hasFilter := p.users[parent]
	if !hasFilter {
		return nil
	}
	return p.remove(host, parent, users.Intersection(present).Difference(p.joined).UnsortedList()...)
}

// read asks every interface for its filter, until all have answered once.
func (p *Parents) read(host *nic.Place) error {
	if p.isRead {
		return nil
	}
	links, err := host.List()
	if err != nil {
		return err
	}
	for _, link := range links {
		users, failure := p.filter(host, link.Attrs().Index).Users()
		if failure != nil {
			err = errors.Join(err, fmt.Errorf("read the VLAN filter of %s: %w", link.Attrs().Name, failure))
		} else if users != nil {
			p.found(host, link.Attrs().Index, users)
		}
	}
	p.isRead = err == nil
	return err
}

// found notes a filter. An earlier agent has counted the drops that it has so far.
func (p *Parents) found(host *nic.Place, parent int, users sets.Set[User]) {
	if _, isKnown := p.users[parent]; !isKnown {
		p.counted[parent], _ = p.filter(host, parent).Drops()
	}
	p.users[parent] = users
}

func (p *Parents) remove(host *nic.Place, parent int, users ...User) error {
	p.count(host, parent)
	if err := p.filter(host, parent).Leave(users...); err != nil {
		return fmt.Errorf("remove the VLAN filter of the interface with the index %d: %w", parent, err)
	}
	p.users[parent].Delete(users...)
	if len(p.users[parent]) == 0 {
		delete(p.users, parent)
		delete(p.counted, parent)
	}
	return nil
}
