// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package crdschema

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/util/watchable"
)

// Repair is the end of a message about an unusable CRD.
const Repair = "repair it with: helm upgrade RELEASE CHART -n NAMESPACE --reset-then-reuse-values " +
	"--set crds.networkDriver=true --take-ownership --force-conflicts " +
	"(without Helm: kubectl apply --server-side --force-conflicts -f api/crds)"

// store is a reflector's store that keeps only the result of each CRD's check.
type store struct {
	types map[string]reflect.Type
	// problems has an entry for each kind that has a CRD with the driver's label.
	problems map[string]string
	state    watchable.Value[State]
}

func (s *store) Add(object any) error { return s.Update(object) }
func (s *store) Resync() error        { return nil }

func (s *store) Update(object any) error {
	s.check(object.(*definition))
	s.state.Set(s.summary())
	return nil
}

func (s *store) Delete(object any) error {
	if d := object.(*definition); d.Spec.Group == v2alpha1.GroupName {
		delete(s.problems, d.Spec.Names.Kind)
		s.state.Set(s.summary())
	}
	return nil
}

func (s *store) Replace(objects []any, _ string) error {
	clear(s.problems)
	for _, object := range objects {
		s.check(object.(*definition))
	}
	s.state.Set(s.summary())
	return nil
}

func (s *store) check(d *definition) {
	if t, ok := s.types[d.Spec.Names.Kind]; ok && d.Spec.Group == v2alpha1.GroupName {
		s.problems[d.Spec.Names.Kind] = d.check(t)
	}
}

func (s *store) summary() State {
	for _, kind := range slices.Sorted(maps.Keys(s.types)) {
		problem, labeled := s.problems[kind]
		if !labeled {
			problem = "is missing, outdated or Cilium's own"
		}
		if problem != "" {
			return State{Known: true, Problem: fmt.Sprintf("the CRD of %s %s; %s", kind, problem, Repair)}
		}
	}
	return State{Known: true}
}
