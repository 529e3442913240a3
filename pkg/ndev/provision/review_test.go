// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"
)

func TestReviewRetriesAConflict(t *testing.T) {
	lan := &unstructured.Unstructured{}
	lan.SetGroupVersionKind(networkKind)
	lan.SetName("lan")
	lan.SetResourceVersion("1")
	api := dynamicfake.NewSimpleDynamicClient(runtime.NewScheme(), lan)
	updates := 0
	api.PrependReactor("update", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
		updates++
		return updates == 1, nil, apierrors.NewConflict(action.GetResource().GroupResource(), "lan", errors.New("modified"))
	})

	reviews, err := (&Cluster{api: api}).Review(t.Context(), []*unstructured.Unstructured{lan})
	require.NoError(t, err)
	require.Equal(t, 2, updates)
	require.NotNil(t, reviews[0].After)
}
