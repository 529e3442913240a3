// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package plan

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// SysctlsAnnotation holds, as a JSON object, the sysctls that have moved from a pod's securityContext into its claims.
// The runtime applies a securityContext before the interfaces arrive, and would fail.
const SysctlsAnnotation = "networkdriver.cilium.io/interface-sysctls"

// ErrDefaultNetwork refuses a pod that wants another primary network.
var ErrDefaultNetwork = errors.New("the network driver cannot replace the primary network; remove the annotation " +
	multus.DefaultNetworkAnnotation + " (in a KubeVirt VM, multus.default), and request the network as an additional one")

// Selections returns the networks that a new pod requests, with the pod's sysctls of their interfaces. The result is
// the same before and after [Plan.RemoveReplaced].
func Selections(pod *corev1.Pod, namespace string) ([]multus.Selection, error) {
	if strings.TrimSpace(pod.Annotations[multus.DefaultNetworkAnnotation]) != "" {
		return nil, ErrDefaultNetwork
	}
	return selectionsIn(pod.Annotations[multus.NetworksAnnotation], pod, namespace)
}

// AdmittedSelections returns what [Selections] returned when a stored pod was created.
func AdmittedSelections(pod *corev1.Pod) ([]multus.Selection, error) {
	return selectionsIn(multus.AdmittedNetworks(pod.Annotations), pod, pod.Namespace)
}

func selectionsIn(networks string, pod *corev1.Pod, namespace string) ([]multus.Selection, error) {
	selections, err := multus.ParseNetworks(networks, namespace)
	if err != nil || len(selections) == 0 {
		return nil, err
	}
	sysctls := map[string]string{}
	if text := pod.Annotations[SysctlsAnnotation]; text != "" {
		if json.Unmarshal([]byte(text), &sysctls) != nil || sysctls == nil {
			return nil, fmt.Errorf("the annotation %s is not a JSON object of strings; remove it", SysctlsAnnotation)
		}
	}
	if security := pod.Spec.SecurityContext; security != nil {
		for _, s := range security.Sysctls {
			sysctls[s.Name] = s.Value
		}
	}
	byInterface := map[string]map[string]string{}
	for name, value := range sysctls {
		ifName := parseSysctl(name).ifName
		if byInterface[ifName] == nil {
			byInterface[ifName] = map[string]string{}
		}
		byInterface[ifName][name] = value
	}
	vm, guest := kubevirt.Of(pod), kubevirt.GuestOf(pod)
	for i := range selections {
		selections[i].VM, selections[i].GuestMAC = vm.Name, guest.MACs[selections[i].Interface]
		selections[i].Sysctls = byInterface[selections[i].Interface]
	}
	return selections, nil
}

// interfaceSysctl is the sysctl net/DIRECTORY/INTERFACE/NAME, where the directory is, for example, ipv4/conf.
type interfaceSysctl struct{ directory, ifName, name string }

// parseSysctl returns zero for a sysctl of no interface. As in sysctl.d(5), the first separator decides whether dots or
// slashes separate.
func parseSysctl(text string) interfaceSysctl {
	if strings.HasPrefix(text, "net.") {
		text = strings.NewReplacer(".", "/", "/", ".").Replace(text)
	}
	parts := strings.Split(text, "/")
	if len(parts) != 5 || parts[0] != "net" {
		return interfaceSysctl{}
	}
	return interfaceSysctl{parts[1] + "/" + parts[2], parts[3], parts[4]}
}

// sysctlParameters returns the claim parameters that the pod's sysctls change.
func (a *attachment) sysctlParameters() (map[string]map[string]string, error) {
	parameters := map[string]map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(a.Sysctls)) {
		s, parameter, inherited := parseSysctl(name), "interfaceSysctlIPv4", a.config.InterfaceSysctlIPv4
		if s.directory == "ipv6/conf" {
			parameter, inherited = "interfaceSysctlIPv6", a.config.InterfaceSysctlIPv6
		} else if s.directory != "ipv4/conf" {
			return nil, fmt.Errorf("the interface arrives too late for the sysctl %.128q, and a claim cannot set it; "+
				"set it in an init container", name)
		}
		if parameters[parameter] == nil {
			parameters[parameter] = maps.Collect(maps.All(inherited))
		}
		parameters[parameter][s.name] = a.Sysctls[name]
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
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, SysctlsAnnotation, string(moved))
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
