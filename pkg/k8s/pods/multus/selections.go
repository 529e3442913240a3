// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package multus

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
)

// SysctlsAnnotation holds, as a JSON object, the sysctls that have moved from a pod's securityContext into its claims.
// The runtime applies a securityContext before the interfaces arrive, and would fail.
const SysctlsAnnotation = "networkdriver.cilium.io/interface-sysctls"

// ErrDefaultNetwork refuses a pod that wants another primary network.
var ErrDefaultNetwork = errors.New("the network driver cannot replace the primary network; remove the annotation " +
	DefaultNetworkAnnotation + " (in a KubeVirt VM, multus.default), and request the network as an additional one")

// Selections returns the networks that a new pod requests, with the pod's sysctls of their interfaces. The result is
// the same before and after the webhook has moved the sysctls.
func Selections(pod *corev1.Pod, namespace string) ([]Selection, error) {
	if strings.TrimSpace(pod.Annotations[DefaultNetworkAnnotation]) != "" {
		return nil, ErrDefaultNetwork
	}
	return selectionsIn(pod.Annotations[NetworksAnnotation], pod, namespace)
}

// AdmittedSelections returns what [Selections] returned when a stored pod was created.
func AdmittedSelections(pod *corev1.Pod) ([]Selection, error) {
	return selectionsIn(AdmittedNetworks(pod.Annotations), pod, pod.Namespace)
}

func selectionsIn(networks string, pod *corev1.Pod, namespace string) ([]Selection, error) {
	selections, err := ParseNetworks(networks, namespace)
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
		ifName := ParseSysctl(name).IfName
		if byInterface[ifName] == nil {
			byInterface[ifName] = map[string]string{}
		}
		byInterface[ifName][name] = value
	}
	vm := kubevirt.Of(pod)
	guest := kubevirt.GuestOf(pod)
	for i := range selections {
		selections[i].VM = vm.Name
		selections[i].GuestMAC = guest.MACs[selections[i].Interface]
		selections[i].Sysctls = byInterface[selections[i].Interface]
	}
	return selections, nil
}

// InterfaceSysctl is the sysctl net/DIRECTORY/INTERFACE/NAME, where the directory is, for example, ipv4/conf.
type InterfaceSysctl struct{ Directory, IfName, Name string }

// ParseSysctl returns zero for a sysctl of no interface. As in sysctl.d(5), the first separator decides whether dots or
// slashes separate.
func ParseSysctl(text string) InterfaceSysctl {
	if strings.HasPrefix(text, "net.") {
		text = strings.NewReplacer(".", "/", "/", ".").Replace(text)
	}
	parts := strings.Split(text, "/")
	if len(parts) != 5 || parts[0] != "net" {
		return InterfaceSysctl{}
	}
	return InterfaceSysctl{parts[1] + "/" + parts[2], parts[3], parts[4]}
}
