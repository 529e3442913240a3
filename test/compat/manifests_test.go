// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package compat

import (
	"encoding/json"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"

	"github.com/cilium/networkdriver/api/crdvalidation"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// The programs must accept the objects in the examples and the manual of each release. Decoding is strict, so a field
// that the programs have lost is a refusal too.
func TestReleasedManifests(t *testing.T) {
	paths, err := filepath.Glob("../../api/released/*/manifests.jsonl")
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	accept := newAcceptor(t)
	for _, path := range paths {
		for line := range strings.Lines(string(read(t, path))) {
			assert.NoError(t, accept(line), "%s has: %s", path, line)
		}
	}
}

func TestBadManifestsAreRefused(t *testing.T) {
	const network = `{"apiVersion": "cilium.io/v2alpha1", "kind": "CiliumNetworkDriverNetwork", "metadata": {"name": "a"}, `
	accept := newAcceptor(t)
	for manifest, want := range map[string]string{
		network + `"spec": {"namespaceSelector": {}, "lost": 1}}`:                                         "unknown field",
		network + `"spec": {"namespaceSelector": {}, "vlan": 5000}}`:                                      "spec.vlan",
		`{"spec": {"config": [{"opaque": {"driver": "` + driverName + `", "parameters": {"lost": 1}}}]}}`: "lost",
	} {
		require.ErrorContains(t, accept(manifest), want)
	}
}

// newAcceptor returns a function that reads a manifest as the agent and the operator do.
func newAcceptor(t *testing.T) func(manifest string) error {
	scheme := runtime.NewScheme()
	require.NoError(t, v2alpha1.AddToScheme(scheme))
	decoder := serializer.NewCodecFactory(scheme, serializer.EnableStrict).UniversalDeserializer()
	return func(manifest string) error {
		var fields map[string]any
		require.NoError(t, json.Unmarshal([]byte(manifest), &fields))
		if fields["apiVersion"] != v2alpha1.SchemeGroupVersion.String() {
			return acceptParameters(fields)
		}
		object, _, err := decoder.Decode([]byte(manifest), nil, nil)
		if err != nil {
			return err
		}
		switch o := object.(type) {
		case *v2alpha1.CiliumNetworkDriverNodeConfig:
			o.Spec.Default()
		case *v2alpha1.CiliumNetworkDriverClusterConfig:
			o.Spec.Spec.Default()
			return crdvalidation.ClusterConfig(o)
		case *v2alpha1.CiliumNetworkDriverNetwork:
			return crdvalidation.Network(o)
		}
		if o, hasRules := object.(interface{ Validate() error }); hasRules {
			return o.Validate()
		}
		return nil
	}
}

// acceptParameters parses the driver's claim parameters at any depth of a value.
func acceptParameters(value any) (err error) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			err = errors.Join(err, acceptParameters(item))
		}
	case map[string]any:
		if value["driver"] == driverName && value["parameters"] != nil {
			raw, _ := json.Marshal(value["parameters"]) // The value was decoded from JSON.
			_, err = types.ParseDeviceConfig(raw)
			return err
		}
		for _, field := range value {
			err = errors.Join(err, acceptParameters(field))
		}
	}
	return err
}
