// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package crdcompat finds changes to CustomResourceDefinitions that can break stored objects, manifests or clients
// of a release. Optional additions are compatible.
package crdcompat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/utils/ptr"
)

// Break is one incompatible change.
type Break struct {
	// CRD is the definition's name.
	CRD string `json:"crd"`
	// Version is the API version. It is empty if the change affects all versions.
	Version string `json:"version,omitempty"`
	// Field is the field's path, with [] for list items and {} for map values. It is empty if no field is affected.
	Field string `json:"field,omitempty"`
	// What describes the change.
	What string `json:"what"`
}

func (b Break) String() string {
	where := "CRD " + b.CRD
	if b.Version != "" {
		where += ", version " + b.Version
	}
	if b.Field != "" {
		where += ", field " + b.Field
	}
	return where + ": " + b.What
}

// Compare returns the incompatible changes from the former to the present CRDs, in the order of the former.
func Compare(former, present []*apiextensionsv1.CustomResourceDefinition) []Break {
	var breaks []Break
	for _, was := range former {
		c := comparison{crd: was.Name, breaks: &breaks}
		i := slices.IndexFunc(present, func(is *apiextensionsv1.CustomResourceDefinition) bool { return is.Name == was.Name })
		if i < 0 {
			c.add("the CRD was removed")
			continue
		}
		c.definition(&was.Spec, &present[i].Spec)
	}
	return breaks
}

// comparison is the position at which two CRDs are being compared.
type comparison struct {
	crd, version, field string
	breaks              *[]Break
}

func (c comparison) add(format string, args ...any) {
	*c.breaks = append(*c.breaks, Break{CRD: c.crd, Version: c.version, Field: c.field, What: fmt.Sprintf(format, args...)})
}

// same reports a break if the named property has changed.
func (c comparison) same(name string, was, is any) {
	if !reflect.DeepEqual(was, is) {
		c.add("%s was %s and is %s", name, show(was), show(is))
	}
}

// kept reports a break for each value that was removed from the named list.
func (c comparison) kept(name string, was, is []string) {
	for _, v := range was {
		if !slices.Contains(is, v) {
			c.add("%s %s was removed", name, v)
		}
	}
}

func (c comparison) definition(was, is *apiextensionsv1.CustomResourceDefinitionSpec) {
	c.same("the group", was.Group, is.Group)
	c.same("the scope", string(was.Scope), string(is.Scope))
	c.same("the kind", was.Names.Kind, is.Names.Kind)
	c.same("the list kind", was.Names.ListKind, is.Names.ListKind)
	c.same("the plural", was.Names.Plural, is.Names.Plural)
	c.same("the singular", was.Names.Singular, is.Names.Singular)
	c.kept("the short name", was.Names.ShortNames, is.Names.ShortNames)
	c.kept("the category", was.Names.Categories, is.Names.Categories)
	if conversion(was) != conversion(is) {
		c.same("the conversion", conversion(was), conversion(is))
	}
	if was.PreserveUnknownFields && !is.PreserveUnknownFields {
		c.add("unknown fields are no longer preserved")
	}
	for _, old := range was.Versions {
		at := c
		at.version = old.Name
		i := slices.IndexFunc(is.Versions, func(v apiextensionsv1.CustomResourceDefinitionVersion) bool { return v.Name == old.Name })
		if i < 0 {
			at.add("the version was removed")
			continue
		}
		at.versions(&old, &is.Versions[i])
	}
	for _, v := range is.Versions {
		known := slices.ContainsFunc(was.Versions, func(old apiextensionsv1.CustomResourceDefinitionVersion) bool { return old.Name == v.Name })
		if v.Storage && !known {
			c.add("the storage version %s is new, which prevents a rollback", v.Name)
		}
	}
}

func conversion(d *apiextensionsv1.CustomResourceDefinitionSpec) string {
	if d.Conversion == nil {
		return string(apiextensionsv1.NoneConverter)
	}
	return string(d.Conversion.Strategy)
}

func (c comparison) versions(was, is *apiextensionsv1.CustomResourceDefinitionVersion) {
	if was.Served && !is.Served {
		c.add("the version is no longer served")
	}
	c.same("the status subresource", hasStatus(was), hasStatus(is))
	c.same("the scale subresource", scale(was), scale(is))
	c.kept("the selectable field", selectable(was), selectable(is))
	if was.Schema == nil || was.Schema.OpenAPIV3Schema == nil || is.Schema == nil || is.Schema.OpenAPIV3Schema == nil {
		c.same("the schema", was.Schema, is.Schema)
		return
	}
	c.schema(was.Schema.OpenAPIV3Schema, is.Schema.OpenAPIV3Schema)
}

func hasStatus(v *apiextensionsv1.CustomResourceDefinitionVersion) bool {
	return v.Subresources != nil && v.Subresources.Status != nil
}

func scale(v *apiextensionsv1.CustomResourceDefinitionVersion) *apiextensionsv1.CustomResourceSubresourceScale {
	if v.Subresources == nil {
		return nil
	}
	return v.Subresources.Scale
}

func selectable(v *apiextensionsv1.CustomResourceDefinitionVersion) []string {
	var paths []string
	for _, f := range v.SelectableFields {
		paths = append(paths, f.JSONPath)
	}
	return paths
}

// within returns the position of a child of the field.
func (c comparison) within(part string) comparison {
	if c.field != "" && part[0] != '[' && part[0] != '{' {
		part = "." + part
	}
	c.field += part
	return c
}

// schema compares two schemas of a field. Any change to a keyword without a rule of its own counts as a break.
func (c comparison) schema(was, is *apiextensionsv1.JSONSchemaProps) {
	c.same("the type", was.Type, is.Type)
	if was.Nullable && !is.Nullable {
		c.add("null is no longer allowed")
	}
	if was.XIntOrString && !is.XIntOrString {
		c.add("the field no longer accepts both integers and strings")
	}
	if ptr.Deref(was.XPreserveUnknownFields, false) && !ptr.Deref(is.XPreserveUnknownFields, false) {
		c.add("unknown fields are no longer preserved")
	}
	c.limits(was, is)
	c.values(was, is)
	c.rules(was.XValidations, is.XValidations)
	c.children(was, is)
	if old, now := rest(*was), rest(*is); !reflect.DeepEqual(old, now) {
		c.add("the schema differs: it was %s and is %s", show(old), show(now))
	}
}

// limits reports bounds that have become narrower.
func (c comparison) limits(was, is *apiextensionsv1.JSONSchemaProps) {
	atMost(c, "the maximum", was.Maximum, is.Maximum)
	atMost(c, "the maximum length", was.MaxLength, is.MaxLength)
	atMost(c, "the maximum number of items", was.MaxItems, is.MaxItems)
	atMost(c, "the maximum number of fields", was.MaxProperties, is.MaxProperties)
	atLeast(c, "the minimum", was.Minimum, is.Minimum)
	atLeast(c, "the minimum length", was.MinLength, is.MinLength)
	atLeast(c, "the minimum number of items", was.MinItems, is.MinItems)
	atLeast(c, "the minimum number of fields", was.MinProperties, is.MinProperties)
	if is.ExclusiveMaximum && !was.ExclusiveMaximum && ptr.Equal(was.Maximum, is.Maximum) {
		c.add("the maximum is now exclusive")
	}
	if is.ExclusiveMinimum && !was.ExclusiveMinimum && ptr.Equal(was.Minimum, is.Minimum) {
		c.add("the minimum is now exclusive")
	}
	if is.UniqueItems && !was.UniqueItems {
		c.add("items must now be unique")
	}
	if is.MultipleOf != nil && !ptr.Equal(was.MultipleOf, is.MultipleOf) {
		c.same("multipleOf", was.MultipleOf, is.MultipleOf)
	}
}

func atMost[T cmp.Ordered](c comparison, name string, was, is *T) {
	if is != nil && (was == nil || *is < *was) {
		c.same(name, was, is)
	}
}

func atLeast[T cmp.Ordered](c comparison, name string, was, is *T) {
	if is != nil && (was == nil || *is > *was) {
		c.same(name, was, is)
	}
}

// values reports values that are no longer allowed, and changed defaults.
func (c comparison) values(was, is *apiextensionsv1.JSONSchemaProps) {
	if is.Pattern != "" {
		c.same("the pattern", was.Pattern, is.Pattern)
	}
	if is.Format != "" {
		c.same("the format", was.Format, is.Format)
	}
	if is.Enum != nil && was.Enum == nil {
		c.add("the values are now limited to %s", show(is.Enum))
	}
	for _, v := range was.Enum {
		if is.Enum != nil && !slices.ContainsFunc(is.Enum, func(w apiextensionsv1.JSON) bool { return string(v.Raw) == string(w.Raw) }) {
			c.add("the value %s is no longer allowed", v.Raw)
		}
	}
	if was.Default != nil {
		c.same("the default", was.Default, is.Default)
	}
}

// rules reports validation rules that are new or changed.
func (c comparison) rules(was, is apiextensionsv1.ValidationRules) {
	for _, rule := range is {
		known := slices.ContainsFunc(was, func(old apiextensionsv1.ValidationRule) bool {
			return old.Rule == rule.Rule && ptr.Deref(old.OptionalOldSelf, false) == ptr.Deref(rule.OptionalOldSelf, false)
		})
		if !known {
			c.add("the validation rule %q is new or changed", rule.Rule)
		}
	}
}

// children compares the properties, list items and map values.
func (c comparison) children(was, is *apiextensionsv1.JSONSchemaProps) {
	for _, name := range slices.Sorted(maps.Keys(was.Properties)) {
		old := was.Properties[name]
		at := c.within(name)
		if now, there := is.Properties[name]; there {
			at.schema(&old, &now)
		} else {
			at.add("the field was removed")
		}
	}
	for _, name := range is.Required {
		_, known := was.Properties[name]
		if !slices.Contains(was.Required, name) && (known || is.Properties[name].Default == nil) {
			c.within(name).add("the field is now required")
		}
	}
	if ptr.Deref(was.XPreserveUnknownFields, false) {
		for _, name := range slices.Sorted(maps.Keys(is.Properties)) {
			if _, known := was.Properties[name]; !known {
				c.within(name).add("the field accepted any value and now has a schema")
			}
		}
	}
	c.element("[]", items(was), items(is))
	c.element("{}", mapValues(was), mapValues(is))
}

// element compares the schemas of list items or map values. A nil schema means that the field has none.
func (c comparison) element(part string, was, is *apiextensionsv1.JSONSchemaProps) {
	at := c.within(part)
	switch {
	case was != nil && is != nil:
		at.schema(was, is)
	case was != nil:
		at.add("the schema %s was removed", show(was))
	case is != nil:
		at.add("the schema %s was added", show(is))
	}
}

func items(s *apiextensionsv1.JSONSchemaProps) *apiextensionsv1.JSONSchemaProps {
	if s.Items == nil {
		return nil
	}
	return s.Items.Schema
}

func mapValues(s *apiextensionsv1.JSONSchemaProps) *apiextensionsv1.JSONSchemaProps {
	if s.AdditionalProperties == nil {
		return nil
	}
	return s.AdditionalProperties.Schema
}

// rest returns the schema without its documentation and without the keywords that have a rule of their own.
func rest(s apiextensionsv1.JSONSchemaProps) *apiextensionsv1.JSONSchemaProps {
	s.Description = ""
	s.Title = ""
	s.Example = nil
	s.ExternalDocs = nil
	s.Type = ""
	s.Nullable = false
	s.XIntOrString = false
	s.XPreserveUnknownFields = nil
	s.Maximum = nil
	s.ExclusiveMaximum = false
	s.Minimum = nil
	s.ExclusiveMinimum = false
	s.MultipleOf = nil
	s.MaxLength = nil
	s.MinLength = nil
	s.MaxItems = nil
	s.MinItems = nil
	s.UniqueItems = false
	s.MaxProperties = nil
	s.MinProperties = nil
	s.Pattern = ""
	s.Format = ""
	s.Enum = nil
	s.Default = nil
	s.XValidations = nil
	s.Properties = nil
	s.Required = nil
	if s.Items != nil && s.Items.Schema != nil {
		s.Items = nil
	}
	if s.AdditionalProperties != nil && s.AdditionalProperties.Schema != nil {
		s.AdditionalProperties = nil
	}
	return &s
}

// show formats a value as JSON.
func show(v any) string {
	raw, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprint(v)
	}
	switch s := string(raw); s {
	case "null", `""`, "[]":
		return "none"
	default:
		return s
	}
}
