// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
)

// audited is what each source says about a pod with one device. The lists have addresses without prefix lengths.
type audited struct {
	inKernel, inClaim, inObjects, inPlugin []string
	// routes are the kernel's, and lostRoute is one of the claim's record that is not among them.
	routes, lostRoute string
	conditions        []metav1.Condition
	// pluginSaysOK is true if kubectl ndev shows the device as attached and without a problem.
	pluginSaysOK bool
}

// audit compares the kernels of the pods with their claims, the Addresses and kubectl ndev. It returns each difference
// that the claim does not name, or "".
func (e *T) audit() string {
	pods, err := e.Client.CoreV1().Pods(e.ns).List(e.ctx, metav1.ListOptions{})
	require.NoError(e, err)
	byName := map[string]*audited{}
	holders := map[string]int{}
	of := func(pod string) *audited {
		if byName[pod] == nil {
			byName[pod] = &audited{}
		}
		return byName[pod]
	}
	for _, pod := range pods.Items {
		e.auditKernel(&pod, of(pod.Name))
		for _, address := range of(pod.Name).inKernel {
			holders[address]++
		}
	}
	e.auditClaims(of)
	e.auditPlugin(of)
	list, err := e.Dynamic.Resource(addressResource).List(e.ctx, metav1.ListOptions{})
	require.NoError(e, err)
	var addresses v2alpha1.CiliumNetworkDriverAddressList
	require.NoError(e, runtime.DefaultUnstructuredConverter.FromUnstructured(list.UnstructuredContent(), &addresses))
	for _, a := range addresses.Items {
		for _, user := range a.Spec.Users() {
			name := user.Pod.Name
			if !slices.ContainsFunc(pods.Items, func(p corev1.Pod) bool { return string(p.UID) == user.Pod.UID }) {
				name += " (deleted)"
			}
			of(name).inObjects = append(of(name).inObjects, a.Spec.Address)
		}
	}
	var found []string
	for name, a := range byName {
		if problem := a.problem(func(address string) bool { return holders[address] > 1 }); problem != "" {
			found = append(found, fmt.Sprintf("pod %s: %s: kernel %v, claim %v, Addresses %v, plugin %v, conditions %v",
				name, problem, a.inKernel, a.inClaim, a.inObjects, a.inPlugin, a.conditions))
		}
	}
	return strings.Join(found, "\n")
}

var addressOfLink = regexp.MustCompile(`(?m)^\d+: \S+ +inet6? ([^/]+)/`)

func (e *T) auditKernel(pod *corev1.Pod, a *audited) {
	if containerOf(pod) == "" {
		return
	}
	// The command fails, and so lists nothing, if the container is from before a reboot.
	a.routes, _ = e.inContainer(pod, "sh -c '(ip -o address show scope global; ip route show table all) | grep -vw eth0'")
	for _, match := range addressOfLink.FindAllStringSubmatch(a.routes, -1) {
		a.inKernel = append(a.inKernel, match[1])
	}
}

func (e *T) auditClaims(of func(pod string) *audited) {
	claims, err := e.Client.ResourceV1().ResourceClaims(e.ns).List(e.ctx, metav1.ListOptions{})
	require.NoError(e, err)
	for _, claim := range claims.Items {
		for _, pod := range claim.Status.ReservedFor {
			for _, device := range claim.Status.Devices {
				require.NoError(e, of(pod.Name).read(device))
			}
		}
	}
}

func (a *audited) read(device resourceapi.AllocatedDeviceStatus) error {
	a.conditions = device.Conditions
	if device.NetworkData != nil {
		a.inClaim = withoutLengths(device.NetworkData.IPs)
	}
	var record struct {
		Config struct {
			Joined struct{ Routes []struct{ To string } }
		}
	}
	err := json.Unmarshal(device.Data.Raw, &record)
	for _, route := range record.Config.Joined.Routes {
		if !strings.Contains(a.routes, route.To) {
			a.lostRoute = route.To
		}
	}
	return err
}

func (e *T) auditPlugin(of func(pod string) *audited) {
	var list struct{ Items []inventory.ListedDevice }
	require.NoError(e, json.Unmarshal([]byte(e.mustShell("kubectl-ndev -o json 2>/dev/null")), &list))
	for _, d := range list.Items {
		if d.Use != nil {
			a := of(d.Use.Pod)
			a.inPlugin = withoutLengths(d.Use.Addresses)
			a.pluginSaysOK = d.State == "Attached" && len(d.Problems) == 0
		}
	}
}

func withoutLengths(prefixes []string) (addresses []string) {
	for _, prefix := range prefixes {
		address, _, _ := strings.Cut(prefix, "/")
		addresses = append(addresses, address)
	}
	return addresses
}

// names reports whether the condition is false, with the text in its message.
func (a *audited) names(condition, text string) bool {
	c := meta.FindStatusCondition(a.conditions, condition)
	return c != nil && c.Status == metav1.ConditionFalse && strings.Contains(c.Message, text)
}

func (a *audited) problem(isDuplicate func(address string) bool) string {
	isKernels := func(addresses []string) bool {
		return slices.Equal(slices.Sorted(slices.Values(addresses)), slices.Sorted(slices.Values(a.inKernel)))
	}
	ready := meta.IsStatusConditionTrue(a.conditions, "Ready")
	damaged := a.lostRoute != ""
	for _, address := range a.inObjects {
		if lost := !slices.Contains(a.inKernel, address); lost && !a.names("Healthy", address) {
			return "it lacks the address of an Address"
		} else if lost {
			damaged = true
		}
	}
	for _, address := range a.inKernel {
		switch {
		case isDuplicate(address) != a.names("UniqueAddresses", address+" "):
			return "the claim is wrong about a duplicate of " + address
		case !isDuplicate(address) && !slices.Contains(a.inObjects, address):
			return "an address has no Address"
		}
	}
	switch {
	case !isKernels(a.inClaim) || !isKernels(a.inPlugin):
		return "the addresses differ"
	case ready != (len(a.inKernel) > 0):
		return "Ready is wrong"
	case ready && damaged != a.names("Healthy", ""):
		return "Healthy is wrong"
	case a.pluginSaysOK != (ready && !damaged && !slices.ContainsFunc(a.inKernel, isDuplicate)):
		return "the plugin's verdict is wrong"
	}
	return ""
}
