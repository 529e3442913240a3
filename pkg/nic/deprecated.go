// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package nic

import "github.com/vishvananda/netlink"

// HomecomingTimeout is the former name of [HostReturnTimeout].
//
// Deprecated: Use [HostReturnTimeout].
const HomecomingTimeout = HostReturnTimeout

// StandIn is the former name of [TempNamePattern].
//
// Deprecated: Use [TempNamePattern].
const StandIn = TempNamePattern

// IsStandIn is the former name of [IsTempName].
//
// Deprecated: Use [IsTempName].
func IsStandIn(name string) bool { return IsTempName(name) }

// MatchesAtHome is the former name of [Identity.MatchesInKnownNamespace].
//
// Deprecated: Use [Identity.MatchesInKnownNamespace].
func (id Identity) MatchesAtHome(link netlink.Link) bool { return id.MatchesInKnownNamespace(link) }

// BringHome is the former name of [Place.MoveToHost].
//
// Deprecated: Use [Place.MoveToHost].
func (p *Place) BringHome(from *Place, link netlink.Link, id Identity, want State) (netlink.Link, error) {
	return p.MoveToHost(from, link, id, want)
}

// PutBack is the former name of [Place.RestoreSettings].
//
// Deprecated: Use [Place.RestoreSettings].
func (p *Place) PutBack(link netlink.Link, want Settings) error { return p.RestoreSettings(link, want) }

// Note is the former name of [Speeds.Observe].
//
// Deprecated: Use [Speeds.Observe].
func (s *Speeds) Note(key string, mbit int) int { return s.Observe(key, mbit) }
