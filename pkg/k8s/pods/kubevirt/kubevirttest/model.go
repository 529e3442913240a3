// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package kubevirttest is a model of KubeVirt for tests: the pod that virt-controller creates, and what virt-handler
// does to that pod's link for the bridge binding. It was written by reading KubeVirt 1.9, which has never run here.
package kubevirttest

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// qemuUser is the user and group of a launcher that is not root.
const qemuUser int64 = 107

// Launcher returns the pod as the VM's launcher. The pod's name becomes the prefix of a generated one.
func Launcher(pod *corev1.Pod, vm kubevirt.VM) *corev1.Pod {
	pod = pod.DeepCopy()
	pod.OwnerReferences = []metav1.OwnerReference{{
		APIVersion: kubevirt.Group + "/v1", Kind: kubevirt.InstanceKind, Name: vm.Name, UID: vm.UID, Controller: new(true),
	}}
	const createdBy = "kubevirt.io/created-by"
	metav1.SetMetaDataLabel(&pod.ObjectMeta, createdBy, string(vm.UID))
	if vm.Target {
		metav1.SetMetaDataLabel(&pod.ObjectMeta, kubevirt.MigrationLabel, "migration-to-"+pod.Name)
		pod.Spec.Affinity = cmp.Or(pod.Spec.Affinity, &corev1.Affinity{})
		pod.Spec.Affinity.PodAntiAffinity = &corev1.PodAntiAffinity{
			RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{{
				LabelSelector: &metav1.LabelSelector{MatchLabels: map[string]string{createdBy: string(vm.UID)}},
				TopologyKey:   corev1.LabelHostname,
			}},
		}
	}
	pod.GenerateName = pod.Name + "-"
	pod.Name = ""
	pod.Spec.ReadinessGates = append(pod.Spec.ReadinessGates,
		corev1.PodReadinessGate{ConditionType: "kubevirt.io/virtual-machine-unpaused"})
	pod.Spec.RestartPolicy = corev1.RestartPolicyNever
	for i := range pod.Spec.Containers {
		pod.Spec.Containers[i].SecurityContext = &corev1.SecurityContext{
			RunAsUser: new(qemuUser), RunAsGroup: new(qemuUser), RunAsNonRoot: new(true), AllowPrivilegeEscalation: new(false),
			Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}, Add: []corev1.Capability{"NET_BIND_SERVICE"}},
		}
	}
	if c := pod.Spec.Containers; len(c) > 0 {
		pod.Spec.InitContainers = append(pod.Spec.InitContainers, corev1.Container{
			Name: "container-disk", Image: c[0].Image, Command: []string{"true"}, SecurityContext: c[0].SecurityContext,
		})
	}
	return pod
}

// InstanceCRD lets an API server store the result of [Instance].
const InstanceCRD = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: virtualmachineinstances.kubevirt.io}
spec:
  group: kubevirt.io
  scope: Namespaced
  names: {kind: VirtualMachineInstance, plural: virtualmachineinstances}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
`

// Instance returns the manifest of the instance db, which has the interface lan. mac is empty until its guest runs.
func Instance(namespace, mac string, podNetwork bool) []byte {
	networks := "{name: lan, multus: {networkName: lan}}"
	if podNetwork {
		networks += ", {name: default, pod: {}}"
	}
	return fmt.Appendf(nil, `
apiVersion: kubevirt.io/v1
kind: VirtualMachineInstance
metadata: {name: db, namespace: %s}
spec: {networks: [%s]}
status: {interfaces: [{name: lan, mac: %q}]}
`, namespace, networks, mac)
}

// Binding is the bridge binding of the pod's link with this name. Its methods return shell scripts, which a test runs
// in a network namespace of its own or of a node.
type Binding string

func (b Binding) hash() string { return strings.TrimPrefix(string(b), "pod") }

// Tap returns the name of the tap device that QEMU opens.
func (b Binding) Tap() string { return "tap" + b.hash() }

// Bridge is virt-handler's work in the pod. The link becomes a port of a new bridge, and a dummy interface takes its
// name, MAC address and IP addresses. On a kernel without dummy interfaces, an empty bridge stands for that one.
func (b Binding) Bridge() string {
	return fmt.Sprintf(`link=%s bridge=k6t-%s port=%[2]s-nic tap=%s
mac() { ip -o link show dev $1 | sed 's|.*link/ether \([^ ]*\).*|\1|'; }
guest=$(mac $link)
addresses=$(ip -o address show dev $link scope global | sed 's|.* inet6\{0,1\} \([^ ]*\).*|\1|')
if ip -4 address show dev $link | grep -q inet && ! ip -4 route show dev $link | grep -q .; then
	echo "$link has an address but no route"; exit 1
fi
ip link add $bridge up type bridge
ip link set $link down
ip link set $link name $port address $(mac $bridge)
ip link set $port master $bridge
ip address flush dev $port
ip link set $port up
ip link set $port type bridge_slave learning off
[ -e /dev/net/tun ] || modprobe tun
ip tuntap add $tap mode tap user %d
ip link set $tap master $bridge up
for kind in dummy bridge; do ip link add $link address $guest type $kind && break; done
[ -z "$addresses" ] || echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore
for address in $addresses; do ip address add $address dev $link; done
`, b, b.hash(), b.Tap(), qemuUser)
}

// Connect gives the network namespace at the path an interface eth0 on the pod's bridge. The namespace stands for a
// guest that has not begun to run. The script runs in the pod.
func (b Binding) Connect(guest string) string {
	return fmt.Sprintf(`ip link add guest up type veth peer name eth0 netns %s
ip link set guest master k6t-%s
`, guest, b.hash())
}

// Resume starts a guest, which announces itself as it does after a migration. The script runs in the guest.
func Resume(mac, address string) string {
	return fmt.Sprintf(`echo 1 >/proc/sys/net/ipv4/conf/eth0/arp_notify
ip address replace %s dev eth0
ip link set eth0 address %s up
`, address, mac)
}

// Pause stops a guest. The script runs in the guest.
const Pause = "ip link set eth0 down\n"

// Run runs a script in the network namespace at the path, and returns its output.
func Run(tb testing.TB, netns, script string) string {
	tb.Helper()
	out, err := testenv.Command(tb, netns, "sh", "-ec", script).CombinedOutput()
	if err != nil {
		tb.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}
