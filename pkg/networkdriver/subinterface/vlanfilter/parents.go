// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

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
}

// NewParents returns the parents of the filters with the name, which has at most 15 characters.
func NewParents(name string) *Parents {
	return &Parents{name: name, users: map[int]sets.Set[User]{}, joined: sets.New[User]()}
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
			p.users[link.Attrs().Index] = users
		}
	}
	p.isRead = err == nil
	return err
}

func (p *Parents) remove(host *nic.Place, parent int, users ...User) error {
	if err := p.filter(host, parent).Leave(users...); err != nil {
		return fmt.Errorf("remove the VLAN filter of the interface with the index %d: %w", parent, err)
	}
	p.users[parent].Delete(users...)
	if len(p.users[parent]) == 0 {
		delete(p.users, parent)
	}
	return nil
}
