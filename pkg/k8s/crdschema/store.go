// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package crdschema

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
)

// Repair is the end of a message about an unusable CRD. Helm 4 keeps the client-side apply of a release that
// Helm 3 installed, and then refuses --force-conflicts.
const Repair = "repair it with: helm upgrade RELEASE CHART -n NAMESPACE --reset-then-reuse-values " +
	"--set crds.networkDriver=true --take-ownership --server-side=true --force-conflicts " +
	"(with Helm 3, omit the last two flags; inside Cilium, the value is networkDriver.crds.networkDriver; " +
	"without Helm: kubectl apply --server-side --force-conflicts -f api/crds)"

// store is a reflector's store that keeps only the result of each CRD's check.
type store struct {
	types map[string]reflect.Type
	// results has an entry for each kind that has a CRD with the driver's label.
	results map[string]result
	state   concurrency.Watchable[State]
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
		delete(s.results, d.Spec.Names.Kind)
		s.state.Set(s.summary())
	}
	return nil
}

func (s *store) Replace(objects []any, _ string) error {
	clear(s.results)
	for _, object := range objects {
		s.check(object.(*definition))
	}
	s.state.Set(s.summary())
	return nil
}

func (s *store) check(d *definition) {
	if t, ok := s.types[d.Spec.Names.Kind]; ok && d.Spec.Group == v2alpha1.GroupName {
		s.results[d.Spec.Names.Kind] = d.check(t)
	}
}

func (s *store) summary() State {
	for _, kind := range slices.Sorted(maps.Keys(s.types)) {
		r, labeled := s.results[kind]
		if !labeled {
			r.problem = "is missing, outdated or Cilium's own"
		}
		if r.problem != "" {
			cause := fmt.Sprintf("the CRD of %s %s", kind, r.problem)
			return State{Known: true, Problem: cause + "; " + Repair, Cause: cause, IsOutdated: r.isOutdated}
		}
	}
	return State{Known: true}
}
