// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"errors"
	"fmt"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ErrUnavailable matches the errors of [Allocator.Allocate] for which waiting can help: the network is full, a static
// IP is taken, or the pod's reserved address is not released yet.
var ErrUnavailable = errors.New("no address is available yet")

// unavailableError is a reason for [ErrUnavailable].
type unavailableError string

func (e unavailableError) Error() string        { return string(e) }
func (e unavailableError) Is(target error) bool { return target == ErrUnavailable }
func (unavailableError) Reason() problem.Reason { return problem.NoAddress }

const (
	// errFull means that there is no free address to choose from.
	errFull unavailableError = "no address is left"
	// errHeld means that the previous pod of the same name still has the reserved address.
	errHeld unavailableError = "is not released yet"
)

// errUsed means that a device got the same address from another network.
var errUsed = errors.New("address is in use in another network")

// holderError reports that another device has an address. Its message reaches the requester's events, so it names the
// holder only within the requester's own namespace. [Allocator.logHolder] logs the holder for the administrator.
type holderError struct {
	message string
	cause   error
	holder  *v2alpha1.CiliumNetworkDriverAddress
}

func (e *holderError) Error() string { return e.message }
func (e *holderError) Unwrap() error { return e.cause }

// describeHolder describes who has an address, with only the details that the row's tenant may know.
func describeHolder(row *tables.DRAAllocation, holder *v2alpha1.CiliumNetworkDriverAddress) string {
	spec := &holder.Spec
	if spec.Namespace != row.ClaimNamespace {
		return "a pod in another namespace"
	}
	if spec.Service != "" {
		return spec.DescribeOwner()
	}
	return fmt.Sprintf("pod %s/%s (claim %s) on node %s", spec.Namespace, spec.Pod.Name, spec.Claim.Name, spec.Node)
}

// takenError reports that an address belongs to another device. It wraps errFull, because a request for a static IP has
// no other address to choose from.
func (al *Allocator) takenError(ctx context.Context, row *tables.DRAAllocation,
	holder *v2alpha1.CiliumNetworkDriverAddress) error {
	taken := fmt.Sprintf("address %s is taken by %s", holder.Spec.Address, describeHolder(row, holder))
	message := problem.Sprintf("%s", taken).
		Fix("request another address, or ask an administrator to check %s %s", v2alpha1.AddressKind, holder.Name)
	why, isFault := al.explainHolder(ctx, row, holder)
	if why != "" {
		message = taken + "; " + why
	}
	if isFault {
		return &holderError{message, errFull, holder}
	}
	return &holderError{message, problem.Refusal(errFull), holder}
}

// overlapError reports that a device in the same VLAN got the address from another network.
func overlapError(row *tables.DRAAllocation, holder *v2alpha1.CiliumNetworkDriverAddress) error {
	message := problem.Sprintf("address %s is used by %s, which got it from another network in the same VLAN",
		holder.Spec.Address, describeHolder(row, holder)).
		Fix("request another address, or ask an administrator to check the agent's log")
	return &holderError{message, errUsed, holder}
}

// heldError reports that the pod's reserved address is still in use. A reservation is limited to one namespace, so the
// holder is the requester's own tenant.
func heldError(object *v2alpha1.CiliumNetworkDriverAddress) error {
	spec := &object.Spec
	too := ""
	if spec.IsShared() {
		too = fmt.Sprintf(", and so does claim %s on node %s", spec.SecondUser.Claim.Name, spec.SecondUser.Node)
	}
	return problem.Errorf("address %s is reserved for the pod and %w: claim %s/%s still uses it on node %s%s",
		spec.Address, errHeld, spec.Namespace, spec.Claim.Name, spec.Node, too).
		Fix("if that node is permanently gone, delete the Node or taint it with node.kubernetes.io/out-of-service")
}

// logHolder logs who has the address if err is a holderError.
func (al *Allocator) logHolder(row *tables.DRAAllocation, err error) {
	if e, ok := errors.AsType[*holderError](err); ok {
		spec := &e.holder.Spec
		al.log.Info("Requested address belongs to another device", "claim", row.Claim(), "addressObject", e.holder.Name,
			"holderPod", spec.Namespace+"/"+spec.Pod.Name, "holderClaim", spec.Claim.Name, "holderNode", spec.Node)
	}
}
