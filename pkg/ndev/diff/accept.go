// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diff

import (
	"fmt"
	"slices"
	"strings"
)

// Acceptance maps the name of each network whose effects are expected to the fields that may change in it. Without
// fields, any may.
type Acceptance map[string][]string

// ParseAcceptance reads values of the form NETWORK or NETWORK=FIELD,FIELD. Each network must be in the input.
func ParseAcceptance(values []string, in *Input) (Acceptance, error) {
	accepted := Acceptance{}
	for _, value := range values {
		name, list, hasFields := strings.Cut(value, "=")
		var fields []string
		if hasFields {
			fields = strings.Split(list, ",")
		}
		switch _, isRepeated := accepted[name]; {
		case in.sources[name] == "":
			return nil, fmt.Errorf("--accept: the input has no network %.64q; give the flag one name each time", name)
		case isRepeated:
			return nil, fmt.Errorf("--accept: the network %s is named twice; list its fields in one flag", name)
		case slices.Contains(fields, ""):
			return nil, fmt.Errorf("--accept: %.128q has an empty field; write it as %s=subnets,routes", value, name)
		}
		accepted[name] = fields
	}
	return accepted, nil
}

// conclude marks the accepted effects, and sets the verdict by the others.
func (n *Network) conclude(accepted Acceptance) {
	fields, isAccepted := accepted[n.Name]
	for _, changed := range n.Fields {
		if fields != nil && !slices.Contains(fields, changed) {
			isAccepted = false
			n.add(Effect{Verdict: Harmful,
				What: "the field " + changed + " changes too, but --accept does not list it"})
		}
	}
	for i := range n.Effects {
		e := &n.Effects[i]
		e.Accepted = isAccepted && (e.Acceptable || slices.Contains(fields, e.acceptableWith))
		if !e.Accepted {
			n.Verdict = worse(n.Verdict, e.Verdict)
		}
	}
	// The output has only the first effects, and these must explain the verdict.
	weight := func(e Effect) int {
		if e.Accepted {
			return 0
		}
		return rank(e.Verdict)
	}
	slices.SortStableFunc(n.Effects, func(a, b Effect) int { return weight(b) - weight(a) })
}
