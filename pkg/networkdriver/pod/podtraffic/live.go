// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podtraffic

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/networks/announcement"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
)

// deletedTime is how long a network counts as deleted. One that returns without live settings changes no annotation.
const deletedTime = 15 * time.Minute

// NetworkReader reads from the API server.
type NetworkReader interface {
	// ListNetwork returns the network with the name, or an empty list.
	ListNetwork(ctx context.Context, name string) ([]v2alpha1.CiliumNetworkDriverNetwork, error)
}

// LiveNetworks lets the rules in running pods follow the settings of their networks. It knows which settings the
// operator has announced: it is the agent's side of package announcement, and serves every setting that the API lists
// as live. Set the exported fields before the first call.
type LiveNetworks struct {
	API NetworkReader
	// Changed reports that rules may be outdated in a namespace. "" stands for all namespaces.
	Changed func(namespace string)

	// latest is nil before the first call of Follow.
	latest concurrency.Watchable[*announced]
	// reading is keyed by network, so that the interfaces of a deleted network share one read.
	reading concurrency.KeyLocks[string]
}

// announced is one version of the NodeConfig's annotations.
type announced struct {
	// values is keyed by annotation, and then by network.
	values map[string]map[string]string
	// deleted has the names of the networks that a read has recently not found.
	deleted sync.Map
}

// Follow takes the annotations of the NodeConfig.
func (n *LiveNetworks) Follow(annotations map[string]string) {
	values := map[string]map[string]string{}
	for _, key := range announcement.Annotations() {
		values[key] = announcement.Parse(annotations[key])
	}
	if before, _ := n.latest.Get(); before != nil && reflect.DeepEqual(before.values, values) {
		return
	}
	n.latest.Set(&announced{values: values})
	n.Changed("")
}

// IsKnown reports whether the agent has read the announcements yet.
func (n *LiveNetworks) IsKnown() bool {
	latest, _ := n.latest.Get()
	return latest != nil
}

// Announced returns the values in an annotation by network, and a channel that is closed at the next change.
func (n *LiveNetworks) Announced(annotation string) (map[string]string, <-chan struct{}) {
	latest, changed := n.latest.Get()
	if latest == nil {
		return nil, changed
	}
	return latest.values[annotation], changed
}

// Differs reports from memory whether the interface's network may have another value of a setting by now. value is what
// the interface has, in the format of the annotation. An interface keeps its settings once its network is deleted, or
// its release has begun.
func (n *LiveNetworks) Differs(i podinterface.Interface, annotation, value string) bool {
	latest, _ := n.latest.Get()
	isReleasing := func(member *tables.DRAAllocation) bool { return member.State.Releasing() }
	if latest == nil || i.Config().Joined == nil || slices.ContainsFunc(i.Members, isReleasing) {
		return false
	}
	_, isDeleted := latest.deleted.Load(i.Config().Network)
	return !isDeleted && latest.values[annotation][i.Config().Network] != value
}

// ReadIfDiffers returns the present spec of the interface's network. It returns nil without a request unless
// [LiveNetworks.Differs], and also returns nil if the network is deleted.
func (n *LiveNetworks) ReadIfDiffers(ctx context.Context, i podinterface.Interface, annotation, value string,
) (*v2alpha1.CiliumNetworkDriverNetworkSpec, error) {
	if !n.Differs(i, annotation, value) {
		return nil, nil
	}
	name := i.Config().Network
	unlock, err := n.reading.Lock(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("wait for an earlier read of network %s: %w", name, err)
	}
	defer unlock()
	if !n.Differs(i, annotation, value) {
		return nil, nil
	}
	before, _ := n.latest.Get() // The answer may be older than an announcement that arrives meanwhile.
	found, err := n.API.ListNetwork(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("read network %s: %w", name, err)
	}
	if len(found) == 0 {
		before.deleted.Store(name, true)
		time.AfterFunc(deletedTime, panics.Guard(func() {
			before.deleted.Delete(name)
			n.Changed("")
		}))
		return nil, nil
	}
	if err := found[0].Validate(); err != nil {
		return nil, fmt.Errorf("network %s is not valid: %w", name, err)
	}
	return &found[0].Spec, nil
}
