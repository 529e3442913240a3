// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package runner

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
)

// Listable returns a function for [Component.Needs] that fails while the operator may not list the resources in all
// namespaces. A controller whose cache cannot be filled would end the term of all components.
func Listable(restConfig *rest.Config, resources ...schema.GroupVersionResource) func(context.Context) error {
	return func(ctx context.Context) error {
		api, err := metadata.NewForConfig(restConfig)
		if err != nil {
			return err
		}
		for _, resource := range resources {
			// The caches retry after other errors.
			if _, err := api.Resource(resource).List(ctx, metav1.ListOptions{Limit: 1}); apierrors.IsForbidden(err) {
				return fmt.Errorf("%w; apply the operator's present ClusterRoles", err)
			}
		}
		return nil
	}
}
