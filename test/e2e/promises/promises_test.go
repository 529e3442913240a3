// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package promises

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/crds"
	"github.com/cilium/networkdriver/api/crdvalidation"
	"github.com/cilium/networkdriver/api/v2alpha1"
)

func specOf(t *testing.T, n Network) map[string]any {
	spec, err := Site{Number: 1, FarNumber: 2, Node: "node1", NIC: "eth1"}.Spec(n)
	require.NoError(t, err)
	return spec
}

func networksOf(plans ...Plan) (all []Network) {
	for _, p := range plans {
		all = append(append(all, p.Main), p.Others...)
	}
	return all
}

func fixedPlans() (plans []Plan) {
	for _, seed := range FixedSeeds() {
		plans = append(plans, Generate(seed))
	}
	return plans
}

// fieldsOf returns the paths of the fields that have no fields themselves. A label selector counts as one field.
func fieldsOf(schema apiextensionsv1.JSONSchemaProps, path string) (fields []string) {
	if schema.Items != nil {
		schema = *schema.Items.Schema
	}
	if len(schema.Properties) == 0 || strings.HasSuffix(path, "Selector") {
		return []string{path}
	}
	for name, field := range schema.Properties {
		fields = append(fields, fieldsOf(field, strings.TrimPrefix(path+"."+name, "."))...)
	}
	return fields
}

func networkFields(t *testing.T) []string {
	for _, crd := range crds.Objects() {
		if crd.Spec.Names.Plural == v2alpha1.NetworkResource {
			return fieldsOf(crd.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties["spec"], "")
		}
	}
	require.FailNow(t, "the networks have no CRD")
	return nil
}

// collect adds the paths of all fields in a value.
func collect(paths sets.Set[string], path string, value any) {
	paths.Insert(path)
	switch value := value.(type) {
	case map[string]any:
		for name, field := range value {
			collect(paths, strings.TrimPrefix(path+"."+name, "."), field)
		}
	case []any:
		for _, item := range value {
			collect(paths, path, item)
		}
	}
}

// TestEachFieldHasACase counts only the cases that the fixed seeds really use.
func TestEachFieldHasACase(t *testing.T) {
	set := sets.New[string]()
	for _, n := range networksOf(slices.Concat(fixedPlans(), GenerateEmulated(EmulatedSeed))...) {
		collect(set, "", specOf(t, n))
	}
	exempt := slices.Collect(maps.Keys(Exemptions()))
	unused := sets.New(exempt...)
	for _, field := range networkFields(t) {
		i := slices.IndexFunc(exempt, func(path string) bool { return strings.HasPrefix(field+".", path+".") })
		if i < 0 {
			assert.True(t, set.Has(field), "No fixed seed sets the network's field %s. "+
				"Give it a case in cases.go, or state in exemptions.go why it has none.", field)
			continue
		}
		unused.Delete(exempt[i])
		assert.False(t, set.Has(field), "The field %s has a case. Remove the exemption %s.", field, exempt[i])
	}
	assert.Empty(t, sets.List(unused), "The network has no such fields. Remove their exemptions.")
}

func TestFixedSeedsHaveEachCase(t *testing.T) {
	const seeds = 200
	fixed := fixedPlans()
	reported := sets.New[Name]()
	for seed := range uint64(seeds) {
		for _, c := range slices.Concat(networksOf(Generate(seed))...) {
			if !reported.Has(c.Name) && !slices.ContainsFunc(fixed, func(p Plan) bool { return p.Has(c.Name) }) {
				reported.Insert(c.Name)
				t.Errorf("No fixed seed has the case %q. Change FixedSeeds. The seed %d has it.", c.Name, seed)
			}
		}
	}
}

func TestGeneratedNetworksAreValid(t *testing.T) {
	for seed := range uint64(15) {
		for _, n := range networksOf(append(GenerateEmulated(seed), Generate(seed))...) {
			var network v2alpha1.CiliumNetworkDriverNetwork
			network.Name = "generated"
			text, err := yaml.Marshal(specOf(t, n))
			require.NoError(t, err)
			require.NoError(t, yaml.UnmarshalStrict(text, &network.Spec), "seed %d: %s", seed, n)
			require.NoError(t, crdvalidation.Network(&network), "seed %d: %s", seed, n)
		}
	}
}
