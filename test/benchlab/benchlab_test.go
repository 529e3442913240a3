// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/cputime"
)

// TestSandbox reads one pod's times from a containerd log that mentions two pods and a failed attempt.
func TestSandbox(t *testing.T) {
	log := strings.ReplaceAll(`time="2026-12-24T10:00:01.000000000Z" level=info msg="RunPodSandbox for name:'a' uid:'uid-a' namespace:'default'"
time="2026-12-24T10:00:01.200000000Z" level=error msg="RunPodSandbox for name:'a' uid:'uid-a' namespace:'default' failed, error" error="none"
time="2026-12-24T10:00:02.000000000Z" level=info msg="RunPodSandbox for name:'a' uid:'uid-a' namespace:'default'"
time="2026-12-24T10:00:02.100000000Z" level=info msg="RunPodSandbox for name:'b' uid:'uid-b' namespace:'default'"
time="2026-12-24T10:00:02.250000000Z" level=info msg="RunPodSandbox for name:'a' uid:'uid-a' namespace:'default' returns sandbox id 'aaa0'"
time="2026-12-24T10:00:02.500000000Z" level=info msg="RunPodSandbox for name:'b' uid:'uid-b' namespace:'default' returns sandbox id 'bbb0'"
goroutine 1 [running]:
time="2026-12-24T10:00:03.000000000Z" level=info msg="CreateContainer within sandbox 'aaa0'"
time="2026-12-24T10:00:03.125000000Z" level=info msg="CreateContainer within sandbox 'aaa0' returns container id 'ccc0'"
time="2026-12-24T10:00:04.000000000Z" level=info msg="StartContainer for 'ccc0'"
`, "'", `\"`)
	const last = `time="2026-12-24T10:00:04.500000000Z" level=info msg="StartContainer for \"ccc0\" returns successfully"`
	var l podResult
	require.ErrorContains(t, l.sandbox([]byte(log), "uid-a"), "lacks the end of StartContainer for ccc0")
	require.NoError(t, l.sandbox([]byte(log+last), "uid-a"))
	assert.Equal(t, podResult{RunSandbox: 0.25, CreateContainer: 0.125, StartContainer: 0.5}, l)
}

// TestAgent checks that the agent's times are averaged over all results and stages, and that a missing operation is an
// error.
func TestAgent(t *testing.T) {
	before, err := parse(`process_resident_memory_bytes 5e+07
cilium_networkdriver_claim_operation_duration_seconds_sum{operation="prepare",stage="none"} 1.5
cilium_networkdriver_claim_operation_duration_seconds_count{operation="prepare",stage="none"} 2
cilium_networkdriver_claim_operation_duration_seconds_bucket{operation="prepare",stage="none",le="+Inf"} 2
`)
	require.NoError(t, err)
	done := `process_resident_memory_bytes 6e+07
cilium_networkdriver_claim_operation_duration_seconds_sum{operation="prepare",stage="none"} 1.75
cilium_networkdriver_claim_operation_duration_seconds_count{operation="prepare",stage="none"} 3
cilium_networkdriver_claim_operation_duration_seconds_sum{operation="prepare",stage="claim"} 1
cilium_networkdriver_claim_operation_duration_seconds_count{operation="prepare",stage="claim"} 1
cilium_networkdriver_move_duration_seconds_sum{operation="attach"} 0.5
cilium_networkdriver_move_duration_seconds_count{operation="attach"} 1
cilium_networkdriver_move_duration_seconds_sum{operation="detach"} 0.25
cilium_networkdriver_move_duration_seconds_count{operation="detach"} 1
`
	now, err := parse(done)
	require.NoError(t, err)
	var l podResult
	require.ErrorContains(t, l.agent(before, now, kinds[0]), "the pod's unprepare")
	now, err = parse(done + `cilium_networkdriver_claim_operation_duration_seconds_sum{operation="unprepare"} 0.125
cilium_networkdriver_claim_operation_duration_seconds_count{operation="unprepare"} 1
`)
	require.NoError(t, err)
	l = podResult{}
	require.NoError(t, l.agent(before, now, kinds[0]))
	assert.Equal(t, podResult{Prepare: 0.625, Unprepare: 0.125, Attach: 0.5, Detach: 0.25, Memory: 6e7}, l)
}

// TestRequests checks that only the agent's requests are counted, without watches and events.
func TestRequests(t *testing.T) {
	const agent = `"user":{"username":"system:serviceaccount:kube-system:cilium-network-driver"}`
	assert.Equal(t, 1, requests([]byte(`{"stage":"ResponseComplete","verb":"get",`+agent+`}
{"stage":"ResponseComplete","verb":"create","objectRef":{"resource":"events"},`+agent+`}
{"stage":"ResponseStarted","verb":"watch",`+agent+`}
{"stage":"ResponseComplete","verb":"watch",`+agent+`}
{"stage":"ResponseComplete","verb":"get","user":{"username":"system:node:node1"}}
{"stage":"Resp`)))
}

func TestTable(t *testing.T) {
	f := results{}
	for i := range 9 {
		f.add(thisBuild, "vf", podResult{
			Start: 2, RunSandbox: 0.3 + 0.01*float64(i),
			// The machine runs at half speed.
			CPU: cputime.Times{"driver": 1, "kubelet": 0.2, "shim": 2}, EndCPU: cputime.Times{"driver": 0.4},
		})
		f.add(emptyDriver, "vf", podResult{Start: 1.6, CPU: cputime.Times{"shim": 1}})
		f.add(kernelAlone, "vf", podResult{CPU: cputime.Times{"driver": 0.1}})
	}
	f.add(thisBuild, plain, podResult{Start: 1.5})
	f.add(thisBuild, "macvlan", podResult{Start: 1.75})
	f.add(cniPlugins, "macvlan", podResult{Start: 2})
	for _, want := range []string{
		"This build: adds 250 ms to the 1500 ms", "Macvlan with whereabouts: adds 500 ms",
		"| - RunPodSandbox, with the attach | 340 | | |\n", "| - kubelet, around these calls | 1660 | 1600 | |\n",
		"This build: 1.25 of the empty driver's start time", "700 ms on the node, 600 ms in the driver",
	} {
		assert.Contains(t, f.table(), want)
	}
	assert.NotContains(t, f.table(), otherBuild)
}
