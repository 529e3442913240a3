// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package devicefit says what a device may have. The agent calls [Check] when it prepares a device and when a network
// changes under a running pod. The operator and the kubectl plugin call it to predict the agent.
//
// For example, a network has spec.bandwidth, and its class has rdma. Check returns one [Refusal] about [Bandwidth]. Its
// Err fails a new pod, and its Cause and Fix appear in the network's condition Serving.
//
// Check refuses only what must fail. What only the attach can decide is a [Doubt].
package devicefit

import (
	"slices"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

type config = claimconfig.DeviceConfig

// Facts are what is known about a device. A field that is zero causes no refusal.
type Facts struct {
	// Kind is nil if it is unknown.
	Kind *devicekind.Kind
	// Noun names the kind in messages, with its article. Name names the device, and NIC its parent or its PF.
	Noun, Name, NIC string
	// ShareOf names the shared device of which this one is a share.
	ShareOf string
	// Mode is that of a subinterface.
	Mode string
	// MaxMTU is the MTU of the NIC. VLANsHaveOwnMTU is true if it limits only untagged networks.
	MaxMTU          int
	VLANsHaveOwnMTU bool
	// IsBoundToUserspace is true if the device has a userspace driver, whether or not its claim asks for one.
	IsBoundToUserspace bool
	NoRDMA             bool
	NoVLANFiltering    bool
	IsInfiniBand       bool
}

// Topic is what a refusal is about. The agent learns what it needs for each topic at another step of Prepare.
type Topic int

const (
	// Parameters are those of the claim that conflict with its network.
	Parameters Topic = iota + 1
	// Link is what the device itself must apply.
	Link
	// Addressing is DHCP and SLAAC.
	Addressing
	// Clock is the PTP clock.
	Clock
	// NodePath is reachableFromNode.
	NodePath
	// Bandwidth is the limit, which also changes under a running pod.
	Bandwidth
	// Policy is the mode Strict.
	Policy
	// Capabilities are those of the pod's containers.
	Capabilities
)

// Refusal is a setting that a device cannot have.
type Refusal struct {
	Topic Topic
	// Err is for the author of the claim. It is nil for a result of [CheckPod].
	Err error
	// Cause and Fix are for the author of the network.
	Cause, Fix string
}

// Refusals are in the order in which the agent reports them.
type Refusals []Refusal

// About returns the refusals that have one of the topics.
func (all Refusals) About(topics ...Topic) (found Refusals) {
	for _, r := range all {
		if slices.Contains(topics, r.Topic) {
			found = append(found, r)
		}
	}
	return found
}

// Err returns the error of the first refusal, or nil.
func (all Refusals) Err() error {
	if len(all) == 0 {
		return nil
	}
	return all[0].Err
}

// Check returns why the device cannot have the configuration, whose network must have been looked up.
func Check(c claimconfig.DeviceConfig, d Facts) (found Refusals) {
	for _, rule := range []struct {
		topic Topic
		check func(*config, *Facts) *Refusal
	}{
		{Parameters, checkParameters},
		{Link, checkKind}, {Link, checkRDMA}, {Link, checkMode}, {Link, checkParent}, {Link, checkUserspace},
		{Addressing, checkAddressing}, {Clock, checkClock}, {NodePath, checkNodePath},
		{Bandwidth, checkBandwidth}, {Policy, checkPolicy},
	} {
		if r := rule.check(&c, &d); r != nil {
			r.Topic = rule.topic
			found = append(found, *r)
		}
	}
	return found
}

func hasNoInterface(c *config, d *Facts) bool {
	return c.Driver != "" || c.Userspace || d.IsBoundToUserspace
}
