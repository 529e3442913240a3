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

const seeChanges = "configuration/networks.md#change-a-network"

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
				IsVirtualMachine: kubevirt.Of(t.pod).Exists(), Pod: t.pod,
			}
			if use.Network == "" || !t.networksRead {
				if refusals := outdated.ClassRefusal(device, known); len(refusals) > 0 {
					t.outdated = append(t.outdated, findingOf("the pod runs, but ", refusals, recreate))
				}
				continue
			}
			subject := "network " + advice.Name(use.Network)
			network := t.networks[use.Network]
			if network == nil {
				t.outdated = append(t.outdated, Finding{Kind: Fault, See: seeChanges,
					What: subject + ": " + outdated.NetworkDeleted().Text,
					Do:   "create the network again, or " + recreate + " without it"})
				continue
			}
			if differences := outdated.Differences(device, network, known); len(differences) > 0 {
				t.outdated = append(t.outdated,
					findingOf(subject+" has changed since the pod started: ", differences, recreate))
			}
		}
	}
	slices.SortStableFunc(t.outdated, func(a, b Finding) int { return strings.Compare(a.What, b.What) })
}

// findingOf advises to recreate the pod only if nothing speaks against its replacement.
func findingOf(introduction string, differences outdated.List, recreate string) Finding {
	f := Finding{Kind: Outdated, See: seeChanges, What: introduction + strings.Join(differences.Texts(), "; ")}
	if differences.FailsAfterReboot() || differences.Recreated() == outdated.Fails {
		f.Kind = Fault
	}
	switch differences.Recreated() {
	case outdated.Starts:
		f.Do = recreate + ", or undo the change"
	case outdated.AfterDrain:
		f.Do = "drain the pod's node, and uncordon it when the PF has its new MTU"
	case outdated.MayFail:
		f.Do = "undo the change, or first see that a new pod like this one starts, and only then " + recreate
	case outdated.Fails:
		f.Do = "undo the change, or first change what keeps a new pod from starting, and only then " + recreate
	}
	return f
}

// checkOutdated reports each setting in which the pod differs from its network.
func (t *diagnoser) checkOutdated() {
	for _, f := range t.outdated {
		t.add(f)
	}
}
