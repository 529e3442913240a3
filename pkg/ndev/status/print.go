// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package status

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// maxPrinted limits the problems of the narrow output.
const maxPrinted = 10

// Print writes the counts, and then the problems. Only the wide output has all problems and all names.
func (s *Status) Print(w io.Writer, wide bool) error {
	var out strings.Builder
	row := func(label, format string, args ...any) {
		fmt.Fprintf(&out, "%-11s%s\n", label+":", advice.Safe(fmt.Sprintf(format, args...)))
	}
	if s.Namespace != "" {
		row("Namespace", "%s", s.Namespace)
	} else {
		row("Agents", "%s", s.Agents)
		row("Operator", "%s", s.Operator)
		row("Ranges", "%s", s.Ranges)
		row("Networks", "%d/%d ready on all their nodes", s.Networks.Ready, s.Networks.All)
	}
	row("Pods", "%d/%d work with their devices", s.Pods.Ready, s.Pods.All)
	for i, service := range s.Services {
		if i == maxPrinted && !wide {
			row("Address", "add -o wide for %d more", len(s.Services)-i)
			break
		}
		row("Address", "%s: %s", service.Subject(), service.Holder)
	}
	switch {
	case len(s.Problems) > 0:
	case s.Namespace != "":
		out.WriteString("\nThis namespace's pods and claims have no problem. Networks and nodes were not checked.\n")
	default:
		out.WriteString("\nAll is well.\n")
	}
	for i, p := range s.Problems {
		out.WriteString("\n")
		if i == maxPrinted && !wide {
			fmt.Fprintf(&out, "Add -o wide for %s.\n", advice.Count(len(s.Problems)-i, "more problem"))
			break
		}
		row(string(p.Severity), "%s", p.Cause)
		for _, objects := range []struct {
			label string
			names []string
		}{{"  Network", p.Networks}, {"  Node", p.Nodes}, {"  Pod", p.Pods}} {
			switch {
			case len(objects.names) == 0:
			case wide:
				row(objects.label, "%s", strings.Join(objects.names, ", "))
			default:
				row(objects.label, "%s", advice.Some(objects.names))
			}
		}
		row("  Fix", "%s", p.Fix)
		if p.Next != "" {
			row("  Next", "%s", p.Next)
		}
	}
	_, err := io.WriteString(w, out.String())
	return err
}

// String returns the counts with the versions.
func (p *Program) String() string {
	var versions []string
	for _, version := range slices.Sorted(maps.Keys(p.Versions)) {
		if len(p.Versions) > 1 {
			version = fmt.Sprintf("%s (%d)", version, p.Versions[version])
		}
		versions = append(versions, version)
	}
	text := fmt.Sprintf("%d/%d ready", p.Ready, p.All)
	if len(versions) > 0 {
		text += ", version " + advice.Some(versions)
	}
	return text
}
