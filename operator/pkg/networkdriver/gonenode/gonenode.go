// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package gonenode says whether a node can still use its addresses.
package gonenode

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// Why returns the reason why a node can no longer use addresses, or "" if it still can.
func Why(ctx context.Context, reader client.Reader, name string) (string, error) {
	node := &corev1.Node{}
	err := reader.Get(ctx, client.ObjectKey{Name: name}, node)
	switch {
	case apierrors.IsNotFound(err):
		return "the Node is deleted", nil
	case err != nil:
		return "", err
	}
	for _, taint := range node.Spec.Taints {
		if taint.Key == corev1.TaintNodeOutOfService {
			return "the Node is tainted " + corev1.TaintNodeOutOfService, nil
		}
	}
	return "", nil
}
