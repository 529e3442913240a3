// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package compat

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
)

func decodeAnnotations(t *testing.T, s sample) (annotations map[string]string) {
	require.NoError(t, json.Unmarshal(s.data, &annotations))
	return annotations
}

func TestAddressAnnotations(t *testing.T) {
	eachSample(t, "pod-annotations/addresses.json", func(t *testing.T, s sample) {
		choice := podaddress.Parse(&metav1.ObjectMeta{Annotations: decodeAnnotations(t, s)})["lan"]
		require.NoError(t, choice.Err, unreadable)
		require.Len(t, choice.Addresses, 2, unreadable)
		require.NotEmpty(t, choice.MAC, unreadable)
	})
}

// The webhook of one release writes the annotation, and the agent of another release reads it.
func TestGuestAnnotation(t *testing.T) {
	eachSample(t, "pod-annotations/guest.json", func(t *testing.T, s sample) {
		annotations := decodeAnnotations(t, s)
		written, err := json.Marshal(kubevirt.GuestOf(&metav1.ObjectMeta{Annotations: annotations}))
		require.NoError(t, err)
		require.JSONEq(t, annotations[kubevirt.GuestAnnotation], string(written), different)
	})
}
