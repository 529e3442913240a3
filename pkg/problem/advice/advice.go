// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package advice words causes and their fixes for kubectl ndev.
package advice

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/problem"
)

// Advice is a cause and its fix. The zero value means that nothing is wrong.
type Advice struct {
	Cause string `json:"cause"`
	Fix   string `json:"fix"`
}

// String returns the advice in the form of the driver's messages.
func (a Advice) String() string { return a.Cause + "; " + a.Fix }

// Split divides a message of the driver into its cause and its fix. fallback is the fix of a message that has none.
// Use [Quote] unless the message is from an object that no tenant can write.
func Split(message, fallback string) Advice {
	cause, fix := problem.Split(message)
	return Advice{cause, cmp.Or(fix, fallback)}
}

// IsEmpty reports whether the advice has neither a cause nor a fix.
func (a Advice) IsEmpty() bool { return a == Advice{} }

// Some lists the first few names, and counts the others.
func Some(names []string) string {
	const shown = 3
	if len(names) > shown+1 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

// Count returns a number with a noun, such as "1 device" or "2 devices".
func Count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// Similar is like [Some], but starts with the names that differ least from a mistyped one.
func Similar(typed string, names []string) string {
	difference := func(name string) int {
		a := typed
		b := name
		for a != "" && b != "" && a[0] == b[0] {
			a = a[1:]
			b = b[1:]
		}
		for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
			a = a[:len(a)-1]
			b = b[:len(b)-1]
		}
		return len(a) + len(b)
	}
	return Some(slices.SortedFunc(slices.Values(names), func(a, b string) int {
		return cmp.Or(difference(a)-difference(b), cmp.Compare(a, b))
	}))
}
