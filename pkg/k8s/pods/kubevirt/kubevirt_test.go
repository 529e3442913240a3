// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package kubevirt

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestOf(t *testing.T) {
	owned := func(apiVersion, kind string, controller bool) []metav1.OwnerReference {
		return []metav1.OwnerReference{{APIVersion: apiVersion, Kind: kind, Name: "db", UID: "1", Controller: &controller}}
	}
	instance := owned("kubevirt.io/v1", InstanceKind, true)
	migration := map[string]string{MigrationLabel: "2"}
	switched := map[string]string{SwitchedAnnotation: "now"}
	for name, c := range map[string]struct {
		pod  metav1.ObjectMeta
		want VM
	}{
		"a label alone":  {metav1.ObjectMeta{Labels: migration}, VM{}},
		"another group":  {metav1.ObjectMeta{OwnerReferences: owned("kubevirt.io.example/v1", InstanceKind, true)}, VM{}},
		"another kind":   {metav1.ObjectMeta{OwnerReferences: owned("kubevirt.io/v1", "KubeVirt", true)}, VM{}},
		"no controller":  {metav1.ObjectMeta{OwnerReferences: owned("kubevirt.io/v1", InstanceKind, false)}, VM{}},
		"the first pod":  {metav1.ObjectMeta{OwnerReferences: instance}, VM{Name: "db", UID: "1"}},
		"a target":       {metav1.ObjectMeta{OwnerReferences: instance, Labels: migration}, VM{Name: "db", UID: "1", Target: true}},
		"after a switch": {metav1.ObjectMeta{OwnerReferences: instance, Labels: migration, Annotations: switched}, VM{Name: "db", UID: "1"}},
	} {
		require.Equal(t, c.want, Of(&c.pod), name)
	}
}
