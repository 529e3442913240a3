// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/problem"
)

func TestEventAloneLiftsNoRestriction(t *testing.T) {
	lan := &v2alpha1.CiliumNetworkDriverNetwork{}
	lan.Name = "lan"
	d := diagnoser{Diagnosis: &Diagnosis{}, pod: &corev1.Pod{}, networks: map[string]*v2alpha1.CiliumNetworkDriverNetwork{"lan": lan}}
	claim := &ClaimState{Devices: []inventory.ListedDevice{{Manager: "bridge", HostInterface: "br0"}}}
	adopts := func(reason problem.Reason, fix string) bool {
		return strings.Contains(d.explain(claim, problem.Problem{Reason: reason, Fix: fix}).Fix, fix)
	}
	for _, asks := range []bool{false, true} {
		require.False(t, adopts(problem.Failed, "set the Helm value networkPolicy.enabled, or remove the network's spec.policy"))
		require.Equal(t, asks, adopts(problem.CapabilityRefused, "do without it, or set the pool's podCapabilities: NetAdmin"))
		require.Equal(t, asks, adopts(problem.Failed, "on the node, run: ip link set br0 type bridge vlan_filtering 1"))
		require.Equal(t, asks, adopts(problem.Failed,
			`ask an administrator to set its allowChosenMAC with "kubectl ndev set lan --allow-mac"`))
		d.Networks = []NetworkState{{VLAN: 7}}
		require.NoError(t, yaml.UnmarshalStrict([]byte(`{spec: {containers: [{securityContext: {capabilities: {add: [NET_ADMIN]}}}]},`+
			`metadata: {annotations: {lan.networkdriver.cilium.io/mac: "02:00:00:00:00:07"}}}`), d.pod))
	}
}

func TestLabelIsAdvisedOnlyWhereItHelps(t *testing.T) {
	for selector, helps := range map[string]bool{
		"{matchLabels: {team: a}}":                          true,
		"{matchLabels: {kubernetes.io/metadata.name: red}}": false,
		"null": false,
		"{matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [red]}]}": false,
	} {
		var n v2alpha1.CiliumNetworkDriverNetwork
		require.NoError(t, yaml.UnmarshalStrict([]byte("{metadata: {labels: {app.kubernetes.io/managed-by: Helm}, "+
			"annotations: {meta.helm.sh/release-name: a}}, spec: {namespaceSelector: "+selector+"}}"), &n))
		d := diagnoser{pod: &corev1.Pod{}, networks: map[string]*v2alpha1.CiliumNetworkDriverNetwork{"lan": &n}}
		fix := d.admitNamespace("lan")
		require.Contains(t, fix, "select the namespace")
		require.Equal(t, helps, strings.Contains(fix, "label the namespace"), "%s: %s", selector, fix)
	}
}

func TestExactFixWinsOverThatOfAFullNetwork(t *testing.T) {
	d := diagnoser{Diagnosis: &Diagnosis{Networks: []NetworkState{{Name: "lan"}}}, pod: &corev1.Pod{}}
	for suggestion, want := range map[string]string{
		"": "add a range or subnet",
		"run one replica, or remove the fixed address":                                    "run one replica",
		"request another address, or ask an administrator to delete Address lan.10.0.0.7": "verify the quoted advice",
	} {
		a := d.explain(&ClaimState{}, problem.Problem{Reason: problem.NoAddress, Network: "lan", Fix: suggestion})
		require.Contains(t, a.Fix, want)
		require.Equal(t, suggestion == "", strings.Contains(a.Fix, "add a range"), a.Fix)
	}
}

func TestTenantGetsNoCommandOfAnAdministrator(t *testing.T) {
	for _, isTenant := range []bool{false, true} {
		d := diagnoser{Diagnosis: &Diagnosis{}, pod: &corev1.Pod{}, caller: caller{isTenant: isTenant}}
		edit := d.explain(&ClaimState{}, problem.Problem{Reason: problem.InvalidNetwork}).Fix
		require.Equal(t, !isTenant, strings.Contains(edit, "kubectl edit"), edit)
		check := d.explain(&ClaimState{}, problem.Parse("driver d is not registered")).Fix
		require.Equal(t, isTenant, strings.Contains(check, "ask an administrator to start"), check)
	}
}
