// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"context"
	"fmt"
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// undoTimeout limits the removal of a network that does not work.
const undoTimeout = time.Minute

// change is a config before and after [Cluster.Create] has added to it. before is nil for a new config.
type change struct{ before, after *unstructured.Unstructured }

// isLatest reports whether nobody has changed the config since.
func (c change) isLatest(current *unstructured.Unstructured) bool {
	return current.GetUID() == c.after.GetUID() && current.GetGeneration() == c.after.GetGeneration() &&
		maps.Equal(current.GetAnnotations(), c.after.GetAnnotations())
}

// undo removes a new network after a failure, even if the user has interrupted the command.
func (c *Cluster) undo(ctx context.Context, p *plan, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	// A concurrent run with other settings may have taken the name first.
	network, err := c.get(ctx, networkKind, "", p.Name)
	if err == nil && (network == nil || network.GetAnnotations()[settingsAnnotation] != p.settings()) {
		return cause
	}
	if err == nil {
		err = c.Delete(ctx, p.Name, DeleteOptions{undo: p.changes})
	}
	if err != nil {
		return fmt.Errorf("%w; undo the changes with \"kubectl ndev delete %s\", which has failed: %w", cause, p.Name, err)
	}
	return fmt.Errorf("%w; the changes were undone", cause)
}

// restore gives a config the spec and the annotations that it had. It deletes a config that was new.
func (c *Cluster) restore(ctx context.Context, current, before *unstructured.Unstructured) error {
	if before == nil {
		return c.deleteConfig(ctx, current, false)
	}
	current.Object["spec"] = before.Object["spec"]
	current.SetAnnotations(before.GetAnnotations())
	_, err := c.write(ctx, current, false)
	if err == nil {
		c.report("Restored %s.", describe(current))
	}
	return err
}
