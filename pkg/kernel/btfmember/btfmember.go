// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package btfmember locates members of the kernel's structures, whose offsets differ between kernels.
package btfmember

import "github.com/cilium/ebpf/btf"

// Find returns a nested member with its offset in outer. It also searches anonymous structs and unions, in which a
// kernel with a randomized layout keeps its fields.
func Find(outer btf.Type, path ...string) (_ btf.Member, found bool) {
	var members []btf.Member
	switch t := btf.UnderlyingType(outer).(type) {
	case *btf.Struct:
		members = t.Members
	case *btf.Union:
		members = t.Members
	}
	for _, m := range members {
		var inner btf.Member
		switch {
		case m.Name == "":
			inner, found = Find(m.Type, path...)
		case m.Name == path[0] && len(path) == 1:
			return m, true
		case m.Name == path[0]:
			inner, found = Find(m.Type, path[1:]...)
		}
		if found {
			inner.Offset += m.Offset
			return inner, true
		}
	}
	return btf.Member{}, false
}
