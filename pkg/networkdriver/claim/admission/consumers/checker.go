// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package consumers reads the specs of the node's pods to learn their claims and capabilities. Kubelet does not call
// Prepare for a claim's second pod. If that pod's containers do not list the claim, or if the runtime has CDI disabled,
// only the spec shows that the pod uses the claim.
//
// [Checker] is therefore also the agent's cache of the node's pods. It provides the host names for DHCP, the labels for
// network policy, the address annotations, the virtual machines, and the capabilities that decide about a driver
// rebind.
package consumers

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cilium/statedb"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Checker blocks containers whose pod lacks devices that its spec requests. It knows no pods until [Checker.Follow] has
// listed the node's pods.
type Checker struct {
	// Driver and Node are the names of the driver and the node.
	Driver, Node string
	// Client watches the pods. PriorityClient is the priority client, which gets a single pod while kubelet waits.
	Client, PriorityClient corev1client.PodsGetter
	DB                     *statedb.DB
	Devices                statedb.Table[*tables.DRADevice]
	Allocations            statedb.Table[*tables.DRAAllocation]
	// ClaimsToReprepare returns the claims that kubelet considers prepared although they may have no prepared devices.
	ClaimsToReprepare func() []tables.ClaimRef
	Events            types.Events
	// Pool returns a pool's configuration, or the zero value if the pool is not configured.
	Pool func(name string) v2alpha1.CiliumNetworkDriverDevicePoolConfig
	// Governing returns the pool whose rules apply to a device.
	Governing func(*tables.DRAAllocation) string
	// HostNetNS is the host network namespace.
	HostNetNS os.FileInfo

	pods store
}

// CheckContainer returns an error if a container with this environment must not start in the sandbox. The pod must not
// be a static pod. Even with an error, CheckContainer returns the CDI devices that kubelet requested from the runtime.
// It makes no API call, and a pod without claims costs one map lookup.
func (ch *Checker) CheckContainer(s types.Sandbox, container string, environment []string,
) (devices []string, err error) {
	pod, known := ch.pods.of(s.PodUID)
	if !known {
		if err := ch.admitUnknown(s); err != nil {
			return nil, err
		}
		return nil, ch.permitDeleted(s, container)
	}
	for _, u := range pod.uses {
		rows := ch.rowsOf(s, u.claim)
		isUsed := func(c tables.ClaimRef) bool { return c.Namespace == s.PodNamespace && c.Name == u.claim }
		if len(rows) == 0 && slices.ContainsFunc(ch.ClaimsToReprepare(), isUsed) {
			return devices, fmt.Errorf("a device of claim %s/%s is not in the sandbox yet", s.PodNamespace, u.claim)
		}
		for _, row := range rows {
			if err := ch.permitLate(pod, container, row); err != nil {
				return devices, err
			}
			if !u.wants(row.Request) {
				continue
			}
			if err := podinterface.Containing(row, rows).Check(ch.Events, s); err != nil {
				return devices, err
			}
			if err := pod.launcher.checkStatus(row); err != nil {
				return devices, err
			}
			if !u.lists(container, row.Request) {
				continue
			}
			devices = append(devices, cdi.ID(ch.Driver, row.ClaimUID, row.Request))
			hasFiles := row.Config.Clock != "" || device.InfoOf(row.PreparedDevice).Exposes(row.Config)
			if hasFiles && len(cdi.MarkersIn(environment)) == 0 {
				return devices, fmt.Errorf("device %s needs CDI, which is disabled in the container runtime", row.DeviceName)
			}
		}
	}
	ch.reportStrayAnnotations(s, pod)
	return devices, nil
}

// Review warns each running pod that lacks a device because another pod has it. It can only warn, because an NRI plugin
// cannot make the runtime stop a container.
func (ch *Checker) Review(running []types.Sandbox) {
	for _, s := range running {
		pod, _ := ch.pods.of(s.PodUID)
		for _, u := range pod.uses {
			for _, row := range ch.rowsOf(s, u.claim) {
				if u.wants(row.Request) && row.PodUID != s.PodUID && row.Attachment != nil {
					ch.Events.Warn(s, types.ReasonRunsWithoutDevice, problem.Failed.Mark(
						"containers have started while the agent was down, and run without a device: "+tables.InUse(row).Error()))
				}
			}
		}
	}
}

// admitUnknown decides whether to admit a pod that kubelet knows but the agent does not know yet. That state lasts a
// moment, or as long as the agent cannot reach the API server. Host-network pods are admitted, because they get no
// devices and may be needed to restore connectivity. Pods that ran before, or that got devices from a previous run of
// the agent, are also admitted. A pod that got its devices from this run has no such exception, because it may list a
// second claim.
func (ch *Checker) admitUnknown(s types.Sandbox) error {
	if s.NetNS == "" || s.Ran {
		return nil
	}
	near := slices.ContainsFunc(ch.ClaimsToReprepare(), func(c tables.ClaimRef) bool {
		return c.Namespace == s.PodNamespace
	})
	listed := ch.pods.listed()
	for row := range ch.Allocations.All(ch.DB.ReadTxn()) {
		if row.PodUID == s.PodUID && !listed {
			return nil
		}
		near = near || row.ClaimNamespace == s.PodNamespace
	}
	if near && !ch.isHost(s.NetNS) {
		return errors.New("the agent has not yet read the pod from the API server, and the pod may use another pod's claim")
	}
	return nil
}

// isHost reports whether the path is the host network namespace. CRI-O gives host-network pods such a path.
func (ch *Checker) isHost(netns string) bool {
	info, err := os.Stat(netns)
	return err == nil && os.SameFile(info, ch.HostNetNS)
}

// permitDeleted checks a pod that has devices but is no longer in the API server. kubelet may still be starting a
// container of a force-deleted pod.
func (ch *Checker) permitDeleted(s types.Sandbox, container string) error {
	for row := range ch.Allocations.List(ch.DB.ReadTxn(), tables.AllocationsByPod(s.PodUID)) {
		if err := ch.permitLate(spec{}, container, row); err != nil && ch.pods.listed() {
			return err
		}
	}
	return nil
}

// rowsOf returns the prepared devices of the named claim in the sandbox's namespace. If the pod has some of these
// devices, the remaining devices belong to an earlier claim of that name and are left out.
func (ch *Checker) rowsOf(s types.Sandbox, claim string) []*tables.DRAAllocation {
	rows := statedb.Collect(ch.Allocations.List(ch.DB.ReadTxn(), tables.AllocationsByClaimName(s.PodNamespace+"/"+claim)))
	var own []*tables.DRAAllocation
	for _, row := range rows {
		if row.PodUID == s.PodUID {
			own = append(own, row)
		}
	}
	if len(own) > 0 {
		return own
	}
	return rows
}
