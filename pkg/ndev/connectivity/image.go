// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"context"
	"fmt"
	"regexp"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/cilium/networkdriver/pkg/k8s/client/hostapi"
	"github.com/cilium/networkdriver/pkg/ndev/agents"
)

// ciliumImage matches a reference to the image of Cilium's agent, whose own cilium-dbg has no probe.
var ciliumImage = regexp.MustCompile(`(^|/)(cilium-)?cilium([:@][^/]*)?$`)

// probeImage is what the probe pods run.
type probeImage struct {
	name        string
	program     string
	pullSecrets []corev1.LocalObjectReference
}

func (i probeImage) command(args ...string) []string {
	return append([]string{i.program, "probe"}, args...)
}

// findImage returns the image of the agents, unless the user has named one.
func findImage(ctx context.Context, kube kubernetes.Interface, named string) (probeImage, error) {
	if ciliumImage.MatchString(named) {
		return probeImage{name: named, program: hostapi.DebugCommand}, nil
	} else if named != "" {
		return probeImage{name: named, program: agents.DebugCommand}, nil
	}
	var found []probeImage
	for _, selector := range []string{agents.Selector, agents.CiliumSelector} {
		sets, err := kube.AppsV1().DaemonSets("").List(ctx, metav1.ListOptions{LabelSelector: selector})
		if err != nil {
			return probeImage{}, fmt.Errorf("find the agents' image: %w; pass --image", err)
		}
		for _, set := range sets.Items {
			pod := set.Spec.Template
			image := probeImage{pod.Spec.Containers[0].Image, agents.DebugCommand, pod.Spec.ImagePullSecrets}
			if selector == agents.CiliumSelector {
				if !metav1.HasAnnotation(pod.ObjectMeta, agents.InsideAnnotation) {
					continue
				}
				image.program = hostapi.DebugCommand
			}
			found = append(found, image)
		}
	}
	// A tenant can give a DaemonSet the same labels, and must not get to choose the image.
	if len(found) != 1 {
		return probeImage{}, fmt.Errorf("%d DaemonSets have the labels %s, or have %s and the driver inside; "+
			"pass the agents' image as --image", len(found), agents.Selector, agents.CiliumSelector)
	}
	return found[0], nil
}
