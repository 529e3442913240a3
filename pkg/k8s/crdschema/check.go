// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package crdschema checks that the cluster's CRDs have every field that this program knows.
//
// The API server silently drops a field that a CRD lacks, both when it returns an object and when it stores one. With
// the CRDs of Cilium's own network driver, or those of an older release, a restriction would then look as if nobody had
// set it. The expected fields come from the Go types, from which the CRDs are generated.
package crdschema

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Cilium's operator replaces a CRD whose label is missing or has a lower version than its own, and exits if it lacks
// the permission. "make generate" therefore labels each CRD with a version that Cilium does not reach.
const (
	VersionLabel = "io.cilium.k8s.crd.schema.version"
	Version      = "999.0.0"
)

// kinds returns the Go type of each custom resource.
func kinds() (map[string]reflect.Type, error) {
	scheme := runtime.NewScheme()
	if err := v2alpha1.AddToScheme(scheme); err != nil {
		return nil, err
	}
	found := map[string]reflect.Type{}
	for kind, t := range scheme.KnownTypes(v2alpha1.SchemeGroupVersion) {
		if reflect.PointerTo(t).Implements(reflect.TypeFor[metav1.Object]()) {
			found[kind] = t
		}
	}
	return found, nil
}

// result is what a CRD lacks.
type result struct {
	// problem is why the CRD is not usable, or "".
	problem string
	// isOutdated is true if the problem is a missing field.
	isOutdated bool
}

// check returns what the CRD lacks for objects of type t. Additional fields, as in a newer release, are fine.
func (d *definition) check(t reflect.Type) result {
	for _, version := range d.Spec.Versions {
		if version.Name != v2alpha1.Version || !version.Served {
			continue
		}
		if paths := version.Schema.OpenAPIV3Schema.missing(t, ""); len(paths) > 0 {
			return result{problem: "is outdated and lacks the field " + paths[0], isOutdated: true}
		}
		return result{}
	}
	return result{problem: fmt.Sprintf("does not serve version %s", v2alpha1.Version)}
}

// missing returns the paths of the fields of t that the API server would drop. Each path starts with the prefix.
func (s *fieldSchema) missing(t reflect.Type, prefix string) (paths []string) {
	if s == nil {
		s = &fieldSchema{}
	}
	if s.PreserveUnknownFields || t == reflect.TypeFor[metav1.ObjectMeta]() ||
		reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()) {
		return nil
	}
	switch t.Kind() {
	case reflect.Pointer:
		return s.missing(t.Elem(), prefix)
	case reflect.Slice:
		return s.Items.missing(t.Elem(), prefix)
	case reflect.Map:
		return s.AdditionalProperties.missing(t.Elem(), prefix)
	case reflect.Struct:
		for field := range t.Fields() {
			paths = append(paths, s.missingIn(field, prefix)...)
		}
	}
	return paths
}

func (s *fieldSchema) missingIn(field reflect.StructField, prefix string) []string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	switch {
	case name == "" && field.Anonymous:
		return s.missing(field.Type, prefix)
	case name == "" || name == "-":
		return nil
	case s.Properties[name] == nil:
		return []string{prefix + name}
	}
	return s.Properties[name].missing(field.Type, prefix+name+".")
}
