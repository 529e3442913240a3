// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodeconfigs

import (
	"context"
	"encoding/json"
	"fmt"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// Annotate sets an annotation, or removes it if the value is empty.
func Annotate(ctx context.Context, c client.Client, config *NodeConfig, key, value string) error {
	annotations := map[string]any{key: nil}
	if value != "" {
		annotations[key] = value
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": annotations}})
	if err == nil {
		err = c.Patch(ctx, config, client.RawPatch(types.MergePatchType, patch))
	}
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("write the annotation %s of node config %s: %w", key, config.Name, err)
	}
	return nil
}
