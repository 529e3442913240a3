// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// A pod waits for a volume while the network that has named the pool, and decided what it publishes, is deleted.
func TestPendingPodKeepsItsVF(t *testing.T) {
	for _, publish := range [][2]string{{"VFs", "VFs"}, {"VFs", "PFs"}, {"PFs", "VFs"}, {"PFs", "PFs"}} {
		t.Run(publish[0]+" to "+publish[1], func(t *testing.T) {
			m := &model{t: t, random: rand.New(rand.NewPCG(0, 0)), seen: map[string]int{}}
			m.write("{}")
			m.reboot()
			for i, name := range []string{"first", "second"} {
				n := &modelNetwork{name: name}
				text := fmt.Sprintf("device: {sriov: {ifName: eth1, vfCount: 3}, pool: %s, publish: %s}",
					name, publish[i])
				require.NoError(t, yaml.UnmarshalStrict([]byte(text), &n.spec))
				m.networks = append(m.networks, n)
			}
			m.converge()
			second := m.named("second")
			for range 3 {
				pod, found := m.schedule(second)
				require.True(t, found)
				m.pods = append(m.pods, pod)
			}
			pending := m.pods[2] // It has the highest VF, which a share would get first.
			m.pods = []modelPod{pending}

			m.notePending()
			m.networks = m.networks[1:]
			m.converge()
			for range 3 {
				m.start(second, false)
			}
			require.Len(t, m.pods, 3, "the other two VFs are given out")
			m.prepare(pending)
		})
	}
}
