// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package consumers knows by their specs which claims the node's pods have. Nothing else tells that of the second pod of a claim, for which
// kubelet does not call, if its containers do not list the claim or the runtime has CDI off. It knows, too, which pods could do more with a device than use it.
package consumers

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/cilium/statedb"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/allocation/executor"
	"github.com/cilium/networkdriver/internal/agent/containerfiles/cdi"
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Guard holds back containers whose pod lacks devices that its spec asks for. It knows no pod before [Guard.Follow] has listed them.
type Guard struct {
	// Driver and Node are the names of driver and node.
	Driver, Node string
	// Client follows the pods, Prompt asks for one while kubelet waits.
	Client, Prompt corev1client.PodsGetter
	DB             *statedb.DB
	Allocations    statedb.Table[*tables.DRAAllocation]
	// Owed returns the claims that kubelet takes for prepared although they may have no rows.
	Owed   func() []tables.ClaimRef
	Events executor.Events
	// Pool returns a pool's configuration, zero for one that is not configured.
	Pool func(name string) v2alpha1.CiliumNetworkDriverDevicePoolConfig

	pods store
}

// Admit says why the container, which has this environment, must not start in the sandbox of a pod of the API server. It returns the CDI
// devices that kubelet has asked the runtime for, also with an error. It asks nobody: a pod without claims costs one look into a map.
func (g *Guard) Admit(s executor.Sandbox, container string, environment []string) (devices []string, err error) {
	pod, known := g.pods.of(s.PodUID)
	if !known {
		return nil, cmp.Or(g.admitUnknown(s), g.permitDeleted(s, container))
	}
	for _, u := range pod.uses {
		rows := g.rowsOf(s, u.claim)
		if len(rows) == 0 && slices.ContainsFunc(g.Owed(), func(c tables.ClaimRef) bool { return c.Namespace == s.PodNamespace && c.Name == u.claim }) {
			return devices, fmt.Errorf("a device of claim %s/%s is not in the sandbox yet", s.PodNamespace, u.claim)
		}
		for _, row := range rows {
			if err := g.permitLate(pod, container, row); err != nil {
				return devices, err
			}
			if !u.wants(row.Request) {
				continue
			}
			if err := executor.CheckInPlace(g.Events, row, s); err != nil {
				return devices, err
			}
			if !u.lists(container, row.Request) {
				continue
			}
			devices = append(devices, cdi.ID(g.Driver, row.ClaimUID, row.Request))
			if device.InfoOf(row.PreparedDevice).Exposes(row.Config) && len(cdi.MarkersIn(environment)) == 0 {
				return devices, fmt.Errorf("device %s reaches containers by CDI alone, which the container runtime has off", row.DeviceName)
			}
		}
	}
	return devices, nil
}

// Review tells those of the sandboxes with running containers that lack a device which another pod has. The runtime ends no container for a plugin.
func (g *Guard) Review(running []executor.Sandbox) {
	for _, s := range running {
		pod, _ := g.pods.of(s.PodUID)
		for _, u := range pod.uses {
			for _, row := range g.rowsOf(s, u.claim) {
				if u.wants(row.Request) && row.PodUID != s.PodUID && row.Attachment != nil {
					g.Events.Warn(s, executor.ReasonRunsWithoutDevice, "containers have started while the agent was down, and run without a device: "+executor.InUse(row).Error())
				}
			}
		}
	}
}

// admitUnknown decides on a pod that kubelet knows and the agent does not. That state lasts a moment, or as long as the
// agent cannot reach the API server. Host-network pods are admitted, because they get no devices and may be needed to
// restore connectivity. Pods that ran before, or that got devices from a previous run of the agent, are also admitted.
// A pod that gets devices only now may list a second claim.
func (g *Guard) admitUnknown(s executor.Sandbox) error {
	if s.NetNS == "" || s.Ran {
		return nil
	}
	near := slices.ContainsFunc(g.Owed(), func(c tables.ClaimRef) bool { return c.Namespace == s.PodNamespace })
	listed := g.pods.listed()
	for row := range g.Allocations.All(g.DB.ReadTxn()) {
		if row.PodUID == s.PodUID && !listed {
			return nil
		}
		near = near || row.ClaimNamespace == s.PodNamespace
	}
	if near {
		return errors.New("the API server has not told the agent of the pod yet, which may have the claim of another one")
	}
	return nil
}

// permitDeleted is for a pod that has devices and is not among the node's: kubelet may be starting a container of one that was deleted by force.
func (g *Guard) permitDeleted(s executor.Sandbox, container string) error {
	for row := range g.Allocations.List(g.DB.ReadTxn(), tables.AllocationsByPod(s.PodUID)) {
		if err := g.permitLate(spec{}, container, row); err != nil && g.pods.listed() {
			return err
		}
	}
	return nil
}

// rowsOf returns the rows of the claim of this name in the sandbox's namespace. If the pod has some, others are of a former claim.
func (g *Guard) rowsOf(s executor.Sandbox, claim string) []*tables.DRAAllocation {
	among := func(rows iter.Seq2[*tables.DRAAllocation, statedb.Revision]) []*tables.DRAAllocation {
		return statedb.Collect(statedb.Filter(rows, func(row *tables.DRAAllocation) bool {
			return row.ClaimNamespace == s.PodNamespace && row.ClaimName == claim
		}))
	}
	txn := g.DB.ReadTxn()
	if own := among(g.Allocations.List(txn, tables.AllocationsByPod(s.PodUID))); len(own) > 0 {
		return own
	}
	return among(g.Allocations.All(txn))
}
