// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"context"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/outdated"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

const seeChanges = "networks.md#change-a-network"

// readOutdated reads what a comparison with the pod's networks needs, and makes it.
func (t *diagnoser) readOutdated(ctx context.Context) {
	t.compareWithNetworks(outdated.ReadCluster(ctx, t.read, func(what string, err error) { t.wasRead(what, err) }))
}

// compareWithNetworks compares the pod's prepared devices with their networks.
func (t *diagnoser) compareWithNetworks(known outdated.Cluster) {
	for i := range t.Claims {
		state := &t.Claims[i]
		claim := t.claims[state.PodClaim]
		if claim == nil {
			continue
		}
		recreate := "recreate the pod"
		if state.Template == "" && state.PodClaim != limitsClaim {
			recreate = "delete all pods of ResourceClaim " + state.Name + ", and create the pod again"
		}
		for key, use := range inventory.UsesOf(claim) {
			if !t.isOurs(key.Driver) || use.Pod != t.pod.Name || !inventory.IsPrepared(use) {
				continue
			}
			device := outdated.Device{
				Claim: claim, Driver: key.Driver, Pool: key.Pool, Name: key.Device, Share: key.Share,
				IsVirtualMachine: kubevirt.Of(t.pod).Exists(),
			}
			if use.Network == "" || !t.networksRead {
				for _, refusal := range outdated.ClassRefusal(device, known) {
					t.outdated = append(t.outdated, Finding{Kind: Fault, See: seeChanges,
						Do: recreate + ", or undo the change", What: "the pod runs, but " + refusal})
				}
				continue
			}
			subject := "network " + advice.Name(use.Network)
			network := t.networks[use.Network]
			if network == nil {
				t.outdated = append(t.outdated, Finding{Kind: Fault, See: seeChanges,
					What: subject + ": it has been deleted; the pod keeps its device, but " + outdated.NoReboot,
					Do:   "create the network again, or " + recreate + " without it"})
				continue
			}
			differences := outdated.Differences(device, network, known)
			fix := recreate + ", or undo the change"
			if !outdated.CanBeRecreated(differences) {
				fix = "undo the change, or first change what the pod asks for, and only then " + recreate
			}
			if len(differences) > 0 {
				t.outdated = append(t.outdated, Finding{Kind: kindOfDifferences(differences), See: seeChanges, Do: fix,
					What: subject + " has changed since the pod started: " + strings.Join(differences, "; ")})
			}
		}
	}
	slices.SortStableFunc(t.outdated, func(a, b Finding) int { return strings.Compare(a.What, b.What) })
}

func kindOfDifferences(differences []string) Kind {
	if slices.ContainsFunc(differences, func(d string) bool { return strings.Contains(d, outdated.NoReboot) }) {
		return Fault
	}
	return Outdated
}

// checkOutdated reports each setting in which the pod differs from its network.
func (t *diagnoser) checkOutdated() {
	for _, f := range t.outdated {
		t.add(f)
	}
}
