// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

func TestProvidedDHCPOptions(t *testing.T) {
	classes := []resourceapi.DeviceClass{{ObjectMeta: metav1.ObjectMeta{Name: "lan", Annotations: map[string]string{
		multus.ClassDeviceAnnotation: "macvlan eth1 bridge", multus.ClassPoolsAnnotation: "lan",
	}}}}
	for provide, want := range map[string]struct {
		sends bool
		note  string
	}{
		"": {},
		"{option: host-name, fromArg: K8S_POD_NAME}":      {sends: true},
		"{option: '12', value: x, fromArg: K8S_POD_NAME}": {sends: true},
		"{option: host-name, value: printer}":             {true, "provide[0]: changed: the agent sends the pod's host"},
		"{option: user-class, value: x}":                  {false, `provide[0]: not carried: the agent cannot send`},
	} {
		t.Run(provide, func(t *testing.T) {
			nad := macvlan("{type: dhcp, provide: [" + provide + "]}")
			result := mustConvert(t, defaults(), nad)
			network := objectsOf[v2alpha1.CiliumNetworkDriverNetwork](t, result, v2alpha1.NetworkKind)[0]
			require.Equal(t, want.sends, network.Spec.DHCP.SendHostname)

			objects, err := manifest.Read([]string{"-"}, strings.NewReader(nad))
			require.NoError(t, err)
			live, err := NewDefinition(objects[0], classes, Options{})
			require.NoError(t, err)
			require.Equal(t, want.sends, live.Network.DHCP.SendHostname)

			for _, notes := range []string{strings.Join(result.Report, "\n"), strings.Join(live.Notes, "\n")} {
				require.Equal(t, want.note != "", strings.Contains(notes, "provide["), notes)
				require.Contains(t, notes, want.note)
			}
		})
	}
}
