// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package classes

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// classState describes the class that has the name of a network's class.
type classState struct {
	// err is why the class is not as it should be.
	err error
	// isUnowned is true if the network does not own the class, and isForeign if the class does not name it either.
	isUnowned, isForeign bool
	hasLimit             bool
}

// keepClass creates, updates or deletes the class. access is nil if the network needs none.
func (w owner) keepClass(ctx context.Context, access *blueprint.Access) (s classState) {
	all := &resourceapi.DeviceClassList{}
	name := blueprint.ClassName(w.network.Name)
	if s.err = w.client.List(ctx, all, client.UnsafeDisableDeepCopy); s.err != nil {
		return s
	}
	var existing *resourceapi.DeviceClass
	if i := slices.IndexFunc(all.Items, func(c resourceapi.DeviceClass) bool { return c.Name == name }); i >= 0 {
		existing = all.Items[i].DeepCopy()
		isUsable := true
		s.isUnowned = ownerOf(existing, w.network.Name) == ""
		if s.isUnowned && access != nil {
			isUsable = slices.ContainsFunc(access.Classes(), func(c *resourceapi.DeviceClass) bool { return sameClass(existing, c) })
			s.isForeign = !namesNetwork(existing, access)
		}
		var kept bool
		kept, s.err = w.keepOrDelete(ctx, existing, access != nil, isUsable)
		if !kept {
			existing = nil
		}
	}
	if access == nil || s.err != nil {
		return s
	}
	wanted := access.Class()
	limit := *wanted.Spec.ExtendedResourceName
	var rivals []string
	for _, other := range all.Items {
		if other.Name != name && ptr.Deref(other.Spec.ExtendedResourceName, "") == limit {
			// The newest class gets a limit, so ours would take it from the user's.
			rivals = append(rivals, other.Name)
			wanted.Spec.ExtendedResourceName = nil
		}
	}
	switch {
	case existing == nil:
		existing = wanted
		s.err = w.create(ctx, existing)
	case s.isUnowned:
	case !equality.Semantic.DeepEqual(existing.Spec, wanted.Spec), existing.Labels[blueprint.SkipLimitCheckLabel] == "":
		existing.Spec = wanted.Spec
		existing.TypeMeta = metav1.TypeMeta{}
		existing.Labels = labels.Merge(existing.Labels, wanted.Labels)
		s.err = w.client.Update(ctx, existing)
	}
	s.hasLimit = existing.Spec.ExtendedResourceName != nil
	if s.err == nil && len(rivals) > 0 {
		s.err = fmt.Errorf("the class %s has the limit %s, %w", slices.Min(rivals), limit, errLimitTaken)
	}
	return s
}

// sameClass ignores how the parameters are encoded. It also accepts a class without a limit, because an API server
// without the feature gate DRAExtendedResource drops that field.
func sameClass(existing, wanted *resourceapi.DeviceClass) bool {
	spec := existing.Spec.DeepCopy()
	if spec.ExtendedResourceName == nil {
		spec.ExtendedResourceName = wanted.Spec.ExtendedResourceName
	}
	for _, config := range spec.Config {
		if config.Opaque != nil {
			config.Opaque.Parameters.Raw, _ = json.Marshal(parametersOf(config.Opaque)) // They were decoded from JSON.
		}
	}
	return equality.Semantic.DeepEqual(*spec, wanted.Spec)
}

func namesNetwork(class *resourceapi.DeviceClass, access *blueprint.Access) bool {
	return networkOf(class) == access.Network && class.Spec.Config[0].Opaque.Driver == access.Driver
}

// networkOf returns the network that a class names in its only configuration, or "".
func networkOf(class *resourceapi.DeviceClass) (name string) {
	if configs := class.Spec.Config; len(configs) == 1 && configs[0].Opaque != nil {
		name, _ = parametersOf(configs[0].Opaque)["network"].(string)
	}
	return name
}

func parametersOf(opaque *resourceapi.OpaqueDeviceConfiguration) (parameters map[string]any) {
	_ = json.Unmarshal(opaque.Parameters.Raw, &parameters) // The API server accepts only a JSON object.
	return parameters
}
