// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/cilium/networkdriver/pkg/ndev/agents"
)

func TestFindImage(t *testing.T) {
	set := func(image, selector string, annotations map[string]string) runtime.Object {
		s := &appsv1.DaemonSet{}
		s.Name = image
		s.Spec.Template.Annotations = annotations
		s.Labels, _ = labels.ConvertSelectorToLabelsMap(selector)
		s.Spec.Template.Spec.Containers = []corev1.Container{{Image: image}}
		return s
	}
	own, beside := set("own", agents.Selector, nil), set("beside", agents.CiliumSelector, nil)
	inside := set("inside", agents.CiliumSelector, map[string]string{agents.InsideAnnotation: "1"})
	for _, c := range []struct {
		sets        []runtime.Object
		named, want string
	}{
		{sets: []runtime.Object{own, beside}, want: "own cilium-dbg"},
		{sets: []runtime.Object{inside}, want: "inside networkdriver-dbg"},
		{sets: []runtime.Object{beside}, want: "0 DaemonSets"},
		{sets: []runtime.Object{inside, own}, want: "2 DaemonSets"},
		{named: "example.com/team/cilium:v1@sha256:0", want: " networkdriver-dbg"},
		{named: "example.com/team/cilium-cilium:v1", want: " networkdriver-dbg"},
		{named: "cilium:5000/cilium/network-driver-agent:v1", want: " cilium-dbg"},
	} {
		image, err := findImage(t.Context(), fake.NewClientset(c.sets...), c.named)
		got := image.name + " " + image.program
		if err != nil {
			got = err.Error()
		}
		require.Contains(t, got, c.want)
	}
}
