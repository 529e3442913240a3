// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package plan

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// sysctlParameters returns the claim parameters that the pod's sysctls change.
func (a *attachment) sysctlParameters() (map[string]map[string]string, error) {
	parameters := map[string]map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(a.Sysctls)) {
		s := multus.ParseSysctl(name)
		parameter := "interfaceSysctlIPv4"
		inherited := a.config.InterfaceSysctlIPv4
		if s.Directory == "ipv6/conf" {
			parameter = "interfaceSysctlIPv6"
			inherited = a.config.InterfaceSysctlIPv6
		} else if s.Directory != "ipv4/conf" {
			return nil, fmt.Errorf("the interface arrives too late for the sysctl %.128q, and a claim cannot set it; "+
				"set it in an init container", name)
		}
		if parameters[parameter] == nil {
			parameters[parameter] = maps.Collect(maps.All(inherited))
		}
		parameters[parameter][s.Name] = a.Sysctls[name]
	}
	return parameters, nil
}

// RemoveReplaced removes from a pod what the claims replace: extended resources, and the sysctls of their interfaces.
func (p Plan) RemoveReplaced(pod *corev1.Pod) error {
	if security := pod.Spec.SecurityContext; security != nil && len(p.sysctls) > 0 {
		moved, err := json.Marshal(p.sysctls)
		if err != nil {
			return err
		}
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, multus.SysctlsAnnotation, string(moved))
		security.Sysctls = slices.DeleteFunc(security.Sysctls,
			func(s corev1.Sysctl) bool { return p.sysctls[s.Name] != "" })
	}
	return p.removeResources(pod)
}

// removeResources removes the extended resources that claims replace, because no device plugin serves them.
func (p Plan) removeResources(pod *corev1.Pod) error {
	for _, c := range Containers(pod) {
		for name, devices := range p.Replaced {
			for _, list := range []corev1.ResourceList{c.Resources.Limits, c.Resources.Requests} {
				if quantity := list[name]; !p.uncounted[name] && quantity.CmpInt64(int64(len(devices))) > 0 {
					return fmt.Errorf("container %s requests %s of %s, but the networks provide %d; list a network once "+
						"for each device", c.Name, quantity.String(), name, len(devices))
				}
				delete(list, name)
			}
		}
	}
	return nil
}

// Containers returns a pod's init containers and containers.
func Containers(pod *corev1.Pod) []*corev1.Container {
	var all []*corev1.Container
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			all = append(all, &list[i])
		}
	}
	return all
}
