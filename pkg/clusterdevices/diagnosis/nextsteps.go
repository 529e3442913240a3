// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"regexp"
	"slices"

	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/problem/advice"
	"github.com/cilium/networkdriver/pkg/traffic"
)

var awaitedHost = regexp.MustCompile(`(DHCP server|IPv6 router)(?: has)? answered`)

// nextSteps prints how to look beyond what the API shows: at the wiring if there is no finding, and at the frames of a
// device that waits for a lease or a router.
func (p page) nextSteps(s *Diagnosis) {
	var awaited []string
	if len(s.Missing) > 0 {
		awaited = awaitedHost.FindStringSubmatch(s.Missing[0].What)
	}
	var lines []string
	for _, c := range s.Claims {
		for _, d := range c.Devices {
			switch kind := devicekind.Of(d.Manager); {
			case d.Use == nil || !advice.IsName(d.Use.Network) || kind.Name == devicekind.Dummy:
			case len(s.Missing) == 0:
				lines = append(lines, "If the pod has no traffic, test the wiring: "+
					wiringCommand(d.Use.Network, s.Pod.Namespace))
			case awaited != nil && !isReady(&d):
				w := traffic.Wait{ForLease: awaited[1] == "DHCP server", IsHardware: kind.IsHardware, VLAN: d.Use.VLAN}
				lines = append(lines, "On network "+d.Use.Network+", "+w.Sent()+"; "+w.Where())
			}
		}
	}
	slices.Sort(lines)
	for n, text := range slices.Compact(lines) {
		if n == 0 {
			p.line("")
		}
		p.line("%s", text)
	}
}

func wiringCommand(network, namespace string) string {
	return "kubectl ndev connectivity " + network + " -n " + namespace
}
