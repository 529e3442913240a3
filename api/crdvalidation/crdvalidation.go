// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package crdvalidation validates objects that the API server has not seen. It runs the embedded CRDs through the API
// server's own validators, and adds the checks of the objects' Validate methods.
//
// The agent must not import this package, because CEL would take memory on every node.
package crdvalidation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/listtype"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	"k8s.io/apimachinery/pkg/runtime"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	"k8s.io/apimachinery/pkg/util/validation/field"
	celconfig "k8s.io/apiserver/pkg/apis/cel"

	"github.com/cilium/networkdriver/api/crds"
	"github.com/cilium/networkdriver/api/v2alpha1"
)

// The rules of a kind are compiled at their first use.
var (
	networks       = sync.OnceValues(func() (*validator, error) { return compile(v2alpha1.NetworkKind) })
	clusterConfigs = sync.OnceValues(func() (*validator, error) { return compile(v2alpha1.ClusterConfigKind) })
)

// Network returns an error that names the invalid fields of the network, or nil. The network may lack a name.
func Network(n *v2alpha1.CiliumNetworkDriverNetwork) error {
	return validate(networks, n.Name, &n.Spec, n.Validate())
}

// ClusterConfig returns an error that names the invalid fields of the config, or nil. Call Default on its spec first.
func ClusterConfig(c *v2alpha1.CiliumNetworkDriverClusterConfig) error {
	return validate(clusterConfigs, c.Name, &c.Spec, c.Validate())
}

// validate adds the schema's errors to those of a Validate method, which say more about a field that both name.
func validate(compiled func() (*validator, error), name string, spec any, ownErr error) error {
	v, err := compiled()
	if err != nil {
		return fmt.Errorf("compile the embedded CustomResourceDefinition: %w", err)
	}
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(spec)
	if err != nil {
		return err
	}
	var errs []error
	if own, ok := errors.AsType[utilerrors.Aggregate](ownErr); ok {
		errs = own.Errors()
	}
	own := slices.Clip(errs)
	object := map[string]any{"metadata": map[string]any{"name": cmp.Or(name, "unnamed")}, "spec": content}
	for _, refusal := range v.admit(object) {
		if !slices.ContainsFunc(own, func(err error) bool { return strings.HasPrefix(err.Error(), refusal.Field+":") }) {
			refusal.Detail = strings.TrimPrefix(refusal.Detail, refusal.Field+" in body ")
			errs = append(errs, refusal)
		}
	}
	// The validators walk maps. A condition that has this message must not change with their order.
	slices.SortFunc(errs[len(own):], func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return utilerrors.NewAggregate(errs)
}

type validator struct {
	structural *schema.Structural
	schema     validation.SchemaValidator
	rules      *cel.Validator
}

func compile(kind string) (*validator, error) {
	all := crds.Objects()
	i := slices.IndexFunc(all, func(d *apiextensionsv1.CustomResourceDefinition) bool { return d.Spec.Names.Kind == kind })
	source := all[i].Spec.Versions[0].Schema.OpenAPIV3Schema
	props := &apiextensions.JSONSchemaProps{}
	delete(source.Properties, "status")
	if err := apiextensionsv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(source, props, nil); err != nil {
		return nil, err
	}
	structural, err := schema.NewStructural(props)
	if err != nil {
		return nil, err
	}
	openAPI, _, err := validation.NewSchemaValidator(props)
	return &validator{structural, openAPI, cel.NewValidator(structural, true, celconfig.PerCallLimit)}, err
}

// admit fills in the defaults, and returns what the API server would refuse.
func (v *validator) admit(object map[string]any) field.ErrorList {
	defaulting.PruneNonNullableNullsWithoutDefaults(object, v.structural)
	defaulting.Default(object, v.structural)
	errs := validation.ValidateCustomResource(nil, object, v.schema)
	errs = append(errs, listtype.ValidateListSetsAndMaps(nil, v.structural, object)...)
	if len(errs) > 0 {
		return errs // The rules rely on the types and the limits.
	}
	// The object may be a stored one. As its own old version, it passes the rules that apply only to new settings.
	errs, _ = v.rules.Validate(context.Background(), nil, v.structural, object, object, celconfig.RuntimeCELCostBudget)
	return errs
}
