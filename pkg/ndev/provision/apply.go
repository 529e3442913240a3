// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/jsonmergepatch"

	"github.com/cilium/networkdriver/pkg/k8s/configs/managedby"
)

// Whether a field that a file lacks is removed depends on who has written it, and how. This file applies a network in
// the way in which it was applied last, so that a dry run sees such a removal.

// applyDry returns the network as it would be after the file is applied. current is nil if it does not exist.
func (c *Cluster) applyDry(ctx context.Context, current, file *unstructured.Unstructured,
) (*unstructured.Unstructured, error) {
	file = file.DeepCopy()
	file.SetResourceVersion("") // The output of "kubectl get" has these.
	file.SetUID("")
	file.SetManagedFields(nil)
	delete(file.Object, "status")
	if current == nil {
		return c.write(ctx, file, true)
	}
	if manager := applierOf(current); manager != "" {
		body, err := file.MarshalJSON()
		if err != nil {
			return nil, err
		}
		return c.client(networkKind, "").Patch(ctx, file.GetName(), types.ApplyPatchType, body, metav1.PatchOptions{
			DryRun: []string{metav1.DryRunAll}, Force: new(true), FieldManager: manager,
			FieldValidation: metav1.FieldValidationStrict,
		})
	}
	merged, err := mergeAsKubectl(current, file)
	if err != nil {
		return nil, fmt.Errorf("merge the file into %s: %w", describe(current), err)
	}
	merged.SetResourceVersion(current.GetResourceVersion())
	return c.write(ctx, merged, true)
}

// applierOf returns the field manager that has applied the spec on the server, or "".
func applierOf(object metav1.Object) string {
	for _, e := range object.GetManagedFields() {
		if e.Operation == metav1.ManagedFieldsOperationApply && e.FieldsV1 != nil &&
			bytes.Contains(e.FieldsV1.GetRawBytes(), []byte(`"f:spec"`)) {
			return e.Manager
		}
	}
	return ""
}

// mergeAsKubectl makes the three-way merge of a client-side apply.
func mergeAsKubectl(current, file *unstructured.Unstructured) (*unstructured.Unstructured, error) {
	present, err := current.MarshalJSON()
	if err != nil {
		return nil, err
	}
	wanted, err := file.MarshalJSON()
	if err != nil {
		return nil, err
	}
	last := []byte(current.GetAnnotations()[corev1.LastAppliedConfigAnnotation])
	if len(last) == 0 && managedby.Tool(current) != "" { // Helm 3 keeps its last version elsewhere.
		last, err = json.Marshal(map[string]any{"spec": current.Object["spec"]})
		if err != nil {
			return nil, err
		}
	}
	patch, err := jsonmergepatch.CreateThreeWayJSONMergePatch(last, wanted, present)
	if err != nil {
		return nil, err
	}
	patched, err := jsonpatch.MergePatch(present, patch)
	if err != nil {
		return nil, err
	}
	merged := &unstructured.Unstructured{}
	return merged, merged.UnmarshalJSON(patched)
}
