// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diff

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// maxPrinted limits the effects of one network, because each pod's address can make one.
const maxPrinted = 10

// Print writes each network with its effects, and then the verdict.
func (r *Result) Print(w io.Writer) error {
	var out strings.Builder
	line := func(format string, args ...any) { fmt.Fprintln(&out, advice.Safe(fmt.Sprintf(format, args...))) }
	for _, n := range r.Networks {
		var change string
		if n.IsNew {
			change = " (new)"
		} else if len(n.Fields) > 0 {
			change = " (changes " + strings.Join(n.Fields, ", ") + ")"
		}
		line("Network %s: %s%s", advice.Word(n.Name), n.Verdict, change)
		for i, e := range n.Effects {
			if i == maxPrinted {
				line("  Add -o yaml for %s.", advice.Count(len(n.Effects)-i, "more effect"))
				break
			}
			label := string(e.Verdict)
			if e.Verdict == Safe {
				label = "Warning"
			} else if e.Accepted {
				label = "Accepted"
			}
			if names := slices.Concat(e.Nodes, e.Pods); len(names) > 0 {
				label += " for " + advice.Some(names)
			}
			line("  %s: %s", label, e.What)
		}
		if n.isAcceptable() {
			line("  If you expect these effects, add --accept %s", n.acceptance())
		}
	}
	var skipped []string
	for _, kind := range slices.Sorted(maps.Keys(r.Skipped)) {
		skipped = append(skipped, fmt.Sprintf("%s (%d)", advice.Word(kind), r.Skipped[kind]))
	}
	line("")
	if len(skipped) > 0 {
		line("Not compared: %s.", strings.Join(skipped, ", "))
	}
	line("Verdict: %s. The command sees no deletion of a network that the input lacks.", r.Verdict)
	_, err := io.WriteString(w, out.String())
	return err
}

// isAcceptable reports whether the flag --accept would make the network's verdict Safe.
func (n *Network) isAcceptable() bool {
	return rank(n.Verdict) > rank(Safe) &&
		!slices.ContainsFunc(n.Effects, func(e Effect) bool { return e.Verdict != Safe && !e.Acceptable })
}

func (n *Network) acceptance() string {
	if len(n.Fields) == 0 {
		return n.Name
	}
	return n.Name + "=" + strings.Join(n.Fields, ",")
}
