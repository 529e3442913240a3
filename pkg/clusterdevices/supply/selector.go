// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package supply finds out which devices the nodes have for a request or a network, and why a node has none.
package supply

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/problem"
)

func celFeatures() cel.Features {
	return cel.Features{EnableConsumableCapacity: true, EnableListTypeAttributes: true}
}

// Selector is the CEL expressions that a device must all match.
type Selector struct {
	expressions []cel.CompilationResult
	// drivers are the names of this driver in the cluster.
	drivers []string
	// AsksForRDMA is true if the class gives containers the RDMA device.
	AsksForRDMA bool
}

// NewSelector compiles the selectors of a class, and those that a request adds.
func NewSelector(drivers []string, class *resourceapi.DeviceClass, more ...string) Selector {
	s := Selector{drivers: drivers, AsksForRDMA: AsksForRDMA(class, drivers)}
	compiler := cel.GetCompiler(celFeatures())
	for _, text := range append(Expressions(class.Spec.Selectors), more...) {
		s.expressions = append(s.expressions, compiler.CompileCELExpression(text, cel.Options{DisableCostEstimation: true}))
	}
	return s
}

// AsksForRDMA reports whether the class gives containers the RDMA device.
func AsksForRDMA(class *resourceapi.DeviceClass, drivers []string) bool {
	return slices.ContainsFunc(class.Spec.Config, func(config resourceapi.DeviceClassConfiguration) bool {
		return parametersIn(config.Opaque, drivers).RDMA
	})
}

// Expressions returns the text of selectors.
func Expressions(selectors []resourceapi.DeviceSelector) (expressions []string) {
	for _, s := range selectors {
		if s.CEL != nil {
			expressions = append(expressions, s.CEL.Expression)
		}
	}
	return expressions
}

// Matches evaluates the selector as the scheduler does.
func (s Selector) Matches(ctx context.Context, slice *resourceapi.ResourceSlice, d *resourceapi.Device) (bool, error) {
	for _, expression := range s.expressions {
		if expression.Error != nil {
			return false, expression.Error
		}
		matches, _, err := expression.DeviceMatches(ctx, cel.Device{
			Driver: slice.Spec.Driver, AllowMultipleAllocations: d.AllowMultipleAllocations,
			Attributes: d.Attributes, Capacity: d.Capacity,
		})
		if err != nil {
			return false, fmt.Errorf("device %s of pool %s: %w", d.Name, slice.Spec.Pool.Name, err)
		}
		if !matches {
			return false, nil
		}
	}
	return true, nil
}

// String returns the selector on one line, or the start of a long one.
func (s Selector) String() string {
	terms := make([]string, len(s.expressions))
	for i, e := range s.expressions {
		terms[i] = strings.Join(strings.Fields(e.Expression), " ")
	}
	const maxLength = 250
	return problem.Truncate(strings.Join(terms, " && "), maxLength)
}

// Attribute returns a device's attribute of the type string, or "".
func Attribute(d *resourceapi.Device, name resourceapi.QualifiedName) string {
	return ptr.Deref(d.Attributes[name].StringValue, "")
}

// parameters are the claim parameters that this package needs.
type parameters struct {
	Network string `json:"network"`
	RDMA    bool   `json:"rdma"`
}

func parametersIn(config *resourceapi.OpaqueDeviceConfiguration, drivers []string) (p parameters) {
	if config != nil && slices.Contains(drivers, config.Driver) {
		_ = json.Unmarshal(config.Parameters.Raw, &p) // The agent reports invalid parameters.
	}
	return p
}

// NetworkIn returns the network that the parameters name for one of the drivers, or "".
func NetworkIn(config *resourceapi.OpaqueDeviceConfiguration, drivers []string) string {
	return parametersIn(config, drivers).Network
}

// NetworkOfClass returns the network that the class's devices join unless a claim names another, or "".
func NetworkOfClass(class *resourceapi.DeviceClass, drivers []string) string {
	for _, config := range slices.Backward(class.Spec.Config) {
		if name := NetworkIn(config.Opaque, drivers); name != "" {
			return name
		}
	}
	return ""
}

// NamedNamespaces returns the names in a selector that is only a list of namespaces, and otherwise nil.
func NamedNamespaces(selector *v2alpha1.LabelSelector) []string {
	if selector == nil || len(selector.MatchLabels) > 0 || len(selector.MatchExpressions) != 1 {
		return nil
	}
	term := selector.AsLabelSelector().MatchExpressions[0]
	if term.Key != corev1.LabelMetadataName || term.Operator != metav1.LabelSelectorOpIn {
		return nil
	}
	return term.Values
}
