// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"maps"
	"path"
	"slices"
)

// learnPrefixes gives resources the names by which pods and definitions request them. Flags of the operator and of the
// device plugin set the prefix of these names, so the objects that define a resource do not show it.
func (c *converter) learnPrefixes() {
	requested := c.requestedNames()
	find := func(guess string) (name string, found bool) {
		if slices.Contains(requested, guess) {
			return guess, true
		}
		for _, name := range requested {
			if path.Base(name) == path.Base(guess) && c.definedBy[name] == nil {
				return name, true
			}
		}
		return guess, false
	}
	guesses := slices.Collect(maps.Keys(c.resources))
	for _, a := range c.attachments {
		if a.prefixIsGuessed {
			guesses = append(guesses, a.resourceName)
		}
	}
	// All resources of the SR-IOV Network Operator have the same prefix. If a pod requests example.com/a, then the
	// resource b is example.com/b, although no pod requests it.
	operatorPrefix := ""
	for _, guess := range slices.Sorted(slices.Values(guesses)) {
		if name, found := find(guess); found && operatorPrefix == "" && path.Dir(guess) == c.ResourcePrefix {
			operatorPrefix = path.Dir(name)
		}
	}
	resolve := func(guess string) (name string, found bool) {
		name, found = find(guess)
		if !found && operatorPrefix != "" && path.Dir(guess) == c.ResourcePrefix {
			return operatorPrefix + "/" + path.Base(guess), true
		}
		return name, found
	}
	for key, r := range c.resources {
		r.device, _ = resolve(key)
	}
	for _, a := range c.attachments {
		if !a.prefixIsGuessed {
			continue
		}
		if name, found := resolve(a.resourceName); found {
			a.resourceName = name
			a.prefixIsGuessed = false
		} else {
			c.noteGuessedPrefix(a)
		}
	}
}

// requestedNames returns the extended resources that the input's pods and definitions name, sorted.
func (c *converter) requestedNames() (names []string) {
	for _, w := range c.workloads {
		names = append(names, w.limits...)
	}
	for _, a := range c.attachments {
		if a.resourceName != "" && !a.prefixIsGuessed {
			names = append(names, a.resourceName)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (c *converter) noteGuessedPrefix(a *attachment) {
	fix := "include a pod or pass --resource-prefix"
	for _, w := range c.workloads {
		if slices.Contains(w.attachments, a) {
			fix = "pass --resource-prefix, because its pods have no limit that shows it"
			break
		}
	}
	a.source.remarkf("its resource is taken as %s; if the operator has another prefix, %s", a.resourceName, fix)
}
