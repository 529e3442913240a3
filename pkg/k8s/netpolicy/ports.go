// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netpolicy

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// AnyProtocol in a [PortRange] matches all IP packets.
const AnyProtocol corev1.Protocol = ""

// PortRange is an inclusive range of destination ports.
type PortRange struct {
	Protocol    corev1.Protocol
	First, Last uint16
}

// mergePorts returns the shortest sorted list that matches the same packets. It reorders its argument.
func mergePorts(ranges []PortRange) []PortRange {
	slices.SortFunc(ranges, func(a, b PortRange) int {
		return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.First, b.First))
	})
	var merged []PortRange
	for _, r := range ranges {
		switch i := len(merged) - 1; {
		case r.Protocol == AnyProtocol:
			return []PortRange{r}
		case i >= 0 && merged[i].Protocol == r.Protocol && int(r.First) <= int(merged[i].Last)+1:
			merged[i].Last = max(merged[i].Last, r.Last)
		default:
			merged = append(merged, r)
		}
	}
	return merged
}

// NamedPorts has the numbers of a pod's named ports, by [PortKey].
type NamedPorts map[string]int32

// PortKey identifies a named port.
func PortKey(protocol corev1.Protocol, name string) string { return string(protocol) + "/" + name }

// resolve returns those of the named ports that the pod has.
func (n NamedPorts) resolve(keys []string) (ports []PortRange) {
	for _, key := range keys {
		if number, found := n[key]; found {
			protocol, _, _ := strings.Cut(key, "/")
			ports = append(ports, PortRange{corev1.Protocol(protocol), uint16(number), uint16(number)})
		}
	}
	return ports
}

// Pod is what policies can refer to in a pod.
type Pod struct {
	Labels labels.Set
	Ports  NamedPorts
	// networks is the annotation from which the pod got its claims, if any.
	networks string
	vm       types.UID
}

// VMOf identifies the virtual machine that the pod runs. It is empty for other pods.
func VMOf(pod Pod) types.UID { return pod.vm }

// PodOf describes a pod. As for a Service, the first port of a name counts, and sidecars come last.
func PodOf(pod *corev1.Pod) Pod {
	p := Pod{Labels: pod.Labels, networks: multus.AdmittedNetworks(pod.Annotations), vm: kubevirt.Of(pod).UID}
	for i, c := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		sidecar := c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways
		for _, port := range c.Ports {
			key := PortKey(cmp.Or(port.Protocol, corev1.ProtocolTCP), port.Name)
			if port.Name == "" || p.Ports[key] != 0 || (i >= len(pod.Spec.Containers) && !sidecar) {
				continue
			}
			if p.Ports == nil {
				p.Ports = NamedPorts{}
			}
			p.Ports[key] = port.ContainerPort
		}
	}
	return p
}
