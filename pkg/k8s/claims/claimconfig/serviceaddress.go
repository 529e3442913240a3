// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"net/netip"
	"slices"
)

// MaxServiceAddresses is how many addresses the Services of a namespace can have in one network.
const MaxServiceAddresses = 16

// ServiceAddress records that an interface may have the addresses of a Service, beside its own.
type ServiceAddress struct {
	// Object names the Address whose status decides which pod has them.
	Object  string `json:"object"`
	Service string `json:"service"`
	// Addresses have the prefix lengths of the interface's own.
	Addresses []netip.Prefix `json:"addresses"`
	// Term is that in which the pod took them.
	Term int64 `json:"term"`
}

// ServiceAddresses are the records of one interface. A value is never changed, because rows share it.
type ServiceAddresses []ServiceAddress

// Find returns the record for an Address object.
func (all ServiceAddresses) Find(object string) (ServiceAddress, bool) {
	for _, a := range all {
		if a.Object == object {
			return a, true
		}
	}
	return ServiceAddress{}, false
}

// With returns a copy in which the record replaces any other for its object.
func (all ServiceAddresses) With(record ServiceAddress) ServiceAddresses {
	return append(all.Without(record.Object), record)
}

// Without returns a copy that lacks the object's record. It is nil if no other is left.
func (all ServiceAddresses) Without(object string) (rest ServiceAddresses) {
	for _, a := range all {
		if a.Object != object {
			rest = append(rest, a)
		}
	}
	return rest
}

// Prefixes returns the addresses of all records.
func (all ServiceAddresses) Prefixes() (prefixes []netip.Prefix) {
	for _, a := range all {
		prefixes = slices.Concat(prefixes, a.Addresses)
	}
	return prefixes
}
