// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicematch

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// VFs is a list of ranges of VF indexes, each with its first and last index.
type VFs [][2]int

// Has reports whether the list includes the VF.
func (v VFs) Has(index int) bool {
	return slices.ContainsFunc(v, func(r [2]int) bool { return r[0] <= index && index <= r[1] })
}

// SplitVFs splits a value such as ens1f0#0,2-7 into the PF and its VFs. The list is nil for a value without '#'.
func SplitVFs(value string) (pf string, vfs VFs, err error) {
	pf, list, found := cutLast(value, "#")
	if !found {
		return value, nil, nil
	}
	for item := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(item, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 16)
		last, lastErr := strconv.ParseUint(to, 10, 16)
		switch {
		case firstErr != nil || lastErr != nil:
			return pf, nil, fmt.Errorf("%q is not a VF index or range; write for example %s#0,2-7", item, pf)
		case first > last:
			return pf, nil, fmt.Errorf("the range %s is reversed; write %d-%d", item, last, first)
		}
		vfs = append(vfs, [2]int{int(first), int(last)})
	}
	return pf, vfs, nil
}

// HasVF reports whether a value in the list selects the VF with the given index. isPF recognizes the name of that VF's
// PF.
func HasVF(list []string, index int, isPF func(string) bool) bool {
	return slices.ContainsFunc(list, func(value string) bool {
		if isPF(value) { // an interface name may contain '#'
			return true
		}
		pf, vfs, err := SplitVFs(value)
		return err == nil && vfs.Has(index) && isPF(pf)
	})
}
