// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package addresscheck is how the operator tells an agent that the Address objects of its node are wrong.
//
// An agent does not watch its Addresses, because the API server would test each event against the watch of every node.
// It adds a [Digest] to the NodeConfig status that it writes anyway. The operator sees all Addresses, compares, and
// answers in annotations of the NodeConfig.
package addresscheck

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"
	"time"
)

const (
	// RequestAnnotation asks the agent to repair its Addresses whenever its value changes. See [Request].
	RequestAnnotation = "networkdriver.cilium.io/check-addresses"
	// DuplicatesAnnotation names the node's Addresses that another device uses too, separated by spaces.
	DuplicatesAnnotation = "networkdriver.cilium.io/duplicate-addresses"
	// MaxDuplicates limits that annotation, and the list in the status.
	MaxDuplicates = 64
	// ReportDelay is how long the digest in the status may lag behind the node.
	ReportDelay = 10 * time.Second
)

// Digest is a hash of the addresses in use on a node, in any order. Agents and operators of different releases compare
// it, so its definition must not change.
type Digest uint64

// Add adds the Address with the name, as used by a claim.
func (d *Digest) Add(name, claimUID string) {
	sum := sha256.Sum256([]byte(name + "/" + claimUID))
	*d += Digest(binary.BigEndian.Uint64(sum[:]))
}

func (d Digest) String() string { return fmt.Sprintf("%016x", uint64(d)) }

// Request returns a value for [RequestAnnotation]. stored is the digest of the Address objects.
func Request(stored Digest, now time.Time) string {
	return stored.String() + " " + now.UTC().Format(time.RFC3339)
}

// Satisfies reports whether the objects that a request is about were right, so that only the status was late.
func (d Digest) Satisfies(request string) bool { return strings.HasPrefix(request, d.String()) }
