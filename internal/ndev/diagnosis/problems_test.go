// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package diagnosis

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestLabelIsAdvisedOnlyWhereItHelps(t *testing.T) {
	for selector, helps := range map[string]bool{
		"{matchLabels: {team: a}}": true,
		"null":                     false,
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
