// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkreport

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/problem"
)

func TestLoadBalancerCondition(t *testing.T) {
	const subnet, warning = "{vlan: 7, subnets: [{cidr: 10.88.0.0/24}]}", `lan\nWarning: +why\nFix: +how\n`
	for _, tt := range []struct {
		spec   string
		status metav1.ConditionStatus
		want   string
	}{
		{subnet, metav1.ConditionTrue, `lan\nTrouble: +why\nFix: +how\nVLAN`},
		{subnet, metav1.ConditionFalse, `lan\nVLAN`},
		{subnet, metav1.ConditionUnknown, warning},
		{"dhcp: {}", metav1.ConditionUnknown, warning},
		{"vlan: 7", metav1.ConditionUnknown, `lan\nVLAN`},
	} {
		n := &v2alpha1.CiliumNetworkDriverNetwork{}
		require.NoError(t, yaml.UnmarshalStrict([]byte(tt.spec), &n.Spec))
		n.Status.Conditions = []metav1.Condition{
			{Type: v2alpha1.ConditionLoadBalancerConflict, Status: tt.status, Message: problem.Sprintf("why").Fix("how")},
		}
		e := (&survey{networks: map[string]*entry{}}).add("lan")
		e.fill(n)
		var out strings.Builder
		require.NoError(t, e.Print(&out, false))
		require.Regexp(t, tt.want, out.String())
	}
}
