// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package nodegroup derives a node's spec from a ClusterConfig that has node groups. It works on JSON, so that it keeps
// the fields that a newer release has added to the spec.
package nodegroup

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/crdvalidation"
	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Group is a node group with its parsed selector.
type Group struct {
	Selector labels.Selector
	Patch    []byte
}

// Parse returns the groups, if each of them turns the spec into a valid one.
func Parse(spec []byte, groups []v2alpha1.NodeGroup) (parsed []Group, _ error) {
	for i, g := range groups {
		selector, err := metav1.LabelSelectorAsSelector(&g.NodeSelector)
		if err != nil {
			return nil, fmt.Errorf("spec.nodeGroups[%d].nodeSelector: %w", i, err)
		}
		if err := check(spec, g.Patch.Raw); err != nil {
			return nil, fmt.Errorf("spec.nodeGroups[%d].patch: %w", i, err)
		}
		parsed = append(parsed, Group{selector, g.Patch.Raw})
	}
	return parsed, nil
}

// check refuses unknown fields, as the API server would, so that a misspelled restriction is not dropped.
func check(spec, patch []byte) error {
	var content map[string]any
	if err := json.Unmarshal(patch, &content); err != nil {
		return err
	}
	var typed v2alpha1.CiliumNetworkDriverNodeConfigSpec
	if err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(content, &typed, true); err != nil {
		return err
	}
	before, common, err := Apply(spec)
	if err != nil {
		return err
	}
	after, result, err := Apply(spec, patch)
	if err != nil {
		return err
	}
	// A group only adds, so that each node keeps the restrictions of the common spec.
	for i, pool := range common.Pools {
		pool.Attributes = result.Pools[i].Attributes
		if !equality.Semantic.DeepEqual(pool, result.Pools[i]) {
			return fmt.Errorf("can change only the attributes of pool %s, which spec.spec has; remove its other fields "+
				"from the patch", pool.PoolName)
		}
	}
	var was, is map[string]any
	if err := errors.Join(json.Unmarshal(before, &was), json.Unmarshal(after, &is)); err != nil {
		return err
	}
	if path := overridden("spec.spec", was, is); path != "" {
		return fmt.Errorf("can only add, but changes %s; move that value into the groups", path)
	}
	managers, _ := content["deviceManagerConfigs"].(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(managers)) {
		if enabled, _, _ := unstructured.NestedBool(is, "deviceManagerConfigs", name, "enabled"); !enabled {
			return fmt.Errorf("deviceManagerConfigs.%s is not enabled; set enabled: true, or remove that section", name)
		}
	}
	config := &v2alpha1.CiliumNetworkDriverClusterConfig{Spec: v2alpha1.CiliumNetworkDriverClusterConfigSpec{Spec: *result}}
	return crdvalidation.ClusterConfig(config)
}

// overridden returns the path of a value that was set and has changed, or "".
func overridden(path string, was, is any) string {
	switch was := was.(type) {
	case map[string]any:
		is, _ := is.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(was)) {
			if found := overridden(path+"."+key, was[key], is[key]); found != "" {
				return found
			}
		}
	case []any:
		is, _ := is.([]any)
		if len(is) < len(was) {
			return path
		}
		for i := range was {
			if found := overridden(fmt.Sprintf("%s[%d]", path, i), was[i], is[i]); found != "" {
				return found
			}
		}
	default:
		if was != is && was != false && was != 0.0 {
			return path
		}
	}
	return ""
}

// Apply returns the spec with the patches, as JSON and decoded. The result has the API server's defaults, so that it
// equals the stored NodeConfig.
func Apply(spec []byte, patches ...[]byte) ([]byte, *v2alpha1.CiliumNetworkDriverNodeConfigSpec, error) {
	merged, err := mergeAll(append([][]byte{spec}, patches...)...)
	if err != nil {
		return nil, nil, err
	}
	typed := &v2alpha1.CiliumNetworkDriverNodeConfigSpec{}
	if err := json.Unmarshal(merged, typed); err != nil {
		return nil, nil, err
	}
	typed.Default()
	defaults := typed.DeepCopy()
	if managers := defaults.DeviceManagerConfigs; managers != nil && managers.SRIOV != nil {
		managers.SRIOV.PFSelectors = nil // They have no defaults, and would be appended to themselves.
	}
	defaulted, err := json.Marshal(defaults)
	if err == nil {
		merged, err = mergeAll(defaulted, merged)
	}
	return merged, typed, err
}

func mergeAll(documents ...[]byte) ([]byte, error) {
	var merged any
	for _, document := range documents {
		var patch any
		if err := json.Unmarshal(document, &patch); err != nil {
			return nil, err
		}
		merged = merge("", merged, patch)
	}
	return json.Marshal(merged)
}

// merge applies a patch to the value of the named field. It may modify the value.
func merge(name string, value, patch any) any {
	switch patch := patch.(type) {
	case nil:
		return value
	case map[string]any:
		if object, ok := value.(map[string]any); ok {
			for key, child := range patch {
				object[key] = merge(key, object[key], child)
			}
			return object
		}
	case []any:
		switch list, ok := value.([]any); {
		case ok && (name == "pools" || name == "parents" || name == "ifaces"):
			return mergeList(list, patch, func(a, b any) bool { return nameOf(a) == nameOf(b) })
		case ok && name == "pfSelectors":
			return mergeList(list, patch, reflect.DeepEqual)
		}
	}
	return patch
}

func mergeList(list, patch []any, same func(a, b any) bool) []any {
	for _, entry := range patch {
		if i := slices.IndexFunc(list, func(other any) bool { return same(other, entry) }); i >= 0 {
			list[i] = merge("", list[i], entry)
		} else {
			list = append(list, entry)
		}
	}
	return list
}

func nameOf(entry any) string {
	object, _ := entry.(map[string]any)
	for _, key := range []string{"name", "ifName", "parentIfName"} {
		if name, ok := object[key].(string); ok {
			return name
		}
	}
	return ""
}
