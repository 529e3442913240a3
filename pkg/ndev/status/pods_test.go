// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package status

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
)

func TestUndiagnosedPodsFollowTheDiagnosed(t *testing.T) {
	mistake := []diagnosis.Finding{{Kind: diagnosis.Mistake, What: "a typo"}}
	fault := []diagnosis.Finding{{Kind: diagnosis.Fault, What: "no agent"}}
	for _, node := range []string{"", "node1"} {
		for want, findings := range map[Severity][]diagnosis.Finding{Mistake: mistake, Error: fault, Pending: nil} {
			var all []diagnosis.Screening
			for i := range maxScheduled + 1 {
				pod := &corev1.Pod{Spec: corev1.PodSpec{NodeName: node}}
				pod.Namespace = fmt.Sprint("team", i)
				pod.Name = "app"
				all = append(all, diagnosis.Screening{Pod: pod, Waits: true, HasDevices: node != ""})
			}
			var found problems
			count := found.checkPods(all, time.Now(), func(*corev1.Pod) (*diagnosis.Diagnosis, error) {
				return &diagnosis.Diagnosis{Missing: findings}, nil
			})
			require.NotEmpty(t, found.all)
			last := found.all[len(found.all)-1]
			require.Contains(t, last.Pods, nameOf(all[maxScheduled].Pod))
			require.Equal(t, want, last.Severity)
			require.Less(t, count.Ready, count.All)
		}
	}
}
