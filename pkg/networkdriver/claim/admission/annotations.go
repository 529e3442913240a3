// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/statedb"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ChoicesOf returns what the annotations of a device's pod request, by network.
type ChoicesOf func(context.Context, *tables.DRAAllocation) (map[string]podaddress.Choice, error)

// readChoices gives each device what its pod's annotations request on the device's network. stale are the devices of
// the claim's previous pod.
func (c *Checker) readChoices(ctx context.Context, claim tables.ClaimRef,
	pod resourceapi.ResourceClaimConsumerReference, devices []*wanted, stale []*tables.DRAAllocation) error {
	for _, w := range devices {
		if w.config.Network == "" || w.row != nil && !w.row.State.Releasing() {
			continue
		}
		choices, err := c.ChoicesOf(ctx, newRow(claim, pod, w))
		if err != nil {
			return fmt.Errorf("read the annotations of pod %s: %w", pod.Name, err)
		}
		w.choice = choices[w.config.Network]
		if w.choice.Err != nil {
			return problem.InvalidAnnotation.Wrap(w.choice.Err)
		}
		for _, row := range stale {
			if row.PodUID != pod.UID && row.Config.Network == w.config.Network && !consumers.Has(row.Config, w.choice) {
				return w.annotationError(problem.Errorf("the claim is still prepared with the other values of pod %s",
					row.PodName).
					Fix("delete all pods of the claim, or use a ResourceClaimTemplate"))
			}
		}
	}
	return nil
}

// annotationError is never permanent, because a user can correct the annotation of the waiting pod.
func (w *wanted) annotationError(err error) error {
	return problem.InvalidAnnotation.Wrap(fmt.Errorf("annotation %s: %w", strings.Join(w.choice.Keys, " and "), err))
}

// joinError names what the user must correct after an error of [Join]: the pod's annotation or the claim's request.
func (w *wanted) joinError(err error) error {
	annotated := w.config.Annotated
	refused, isRefused := errors.AsType[ipam.StaticIPError](err)
	if isRefused && annotated != nil && slices.Contains(annotated.Addresses, w.config.Addresses[refused.Index]) {
		return w.annotationError(refused.Cause)
	}
	err = fmt.Errorf("request %q: %w", w.request, err)
	// An address annotation can still supply a missing address, or select the subnet that a route needs.
	if errors.Is(err, ipam.ErrOnlyStatic) || (!isRefused && len(w.config.Routes) > 0) {
		return problem.Refusal(err)
	}
	return permanentError{err}
}

// addChoice adds the annotations' values to the device's parameters.
func (w *wanted) addChoice(network *types.Network) error {
	conflict := func(set, chosen string) error {
		return problem.Errorf("the claim or its class sets %s and not %s", set, chosen).Fix("remove one of the two")
	}
	var added types.Annotated
	for _, a := range w.choice.Addresses {
		i := slices.IndexFunc(w.config.Addresses, func(b types.Address) bool { return b.Addr.Is4() == a.Addr.Is4() })
		if i >= 0 && w.config.Addresses[i].Addr != a.Addr {
			return conflict(w.config.Addresses[i].String(), a.Addr.String())
		} else if i >= 0 {
			continue
		}
		if err := checkChosenAddress(w.config.Network, network, a); err != nil {
			return err
		}
		added.Addresses = append(added.Addresses, types.Address{Addr: a.Addr, Bits: -1})
	}
	if mac := w.choice.MAC; w.config.MAC == "" {
		added.MAC, w.config.MAC = mac, mac
	} else if mac != "" && mac != w.config.MAC {
		return conflict(w.config.MAC, mac)
	}
	if len(added.Addresses) == 0 && added.MAC == "" {
		return nil
	}
	w.config.Annotated = &added
	w.config.Addresses = slices.Concat(w.config.Addresses, added.Addresses)
	return w.config.CheckTogether()
}

// checkChosenAddress has the checks that a claim's address does not need, or whose fix differs. [Join] has the others.
func checkChosenAddress(name string, network *types.Network, a podaddress.Address) error {
	switch {
	case network.DHCP != nil && a.Addr.Is4():
		return problem.Errorf("network %s gets its IPv4 addresses from a DHCP server", name).
			Fix("use only the annotation %s, and reserve %s for that MAC address on the server",
				podaddress.MACKey(name), a.Addr)
	case network.Offer == nil:
		return problem.Errorf("network %s has no subnet for %s", name, a.Addr).
			Fix("remove the address, or add a subnet")
	}
	for _, s := range network.Offer.Subnets {
		if a.Bits >= 0 && s.Prefix.Contains(a.Addr) && s.Prefix.Bits() != a.Bits {
			return problem.Errorf("the prefix length differs from that of subnet %s", s.Prefix).
				Fix("write only %s", a.Addr)
		}
	}
	return nil
}

// CheckChosen completes [CheckPermission] with what depends on the network or on the pod. The values from annotations
// count as the claim's own.
func CheckChosen(pools Pools, pool string, byClaim, config types.DeviceConfig, network *types.Network) error {
	if a := config.Annotated; a != nil {
		byClaim.MAC = cmp.Or(a.MAC, byClaim.MAC)
		chosen := types.DeviceConfig{Network: config.Network, Addresses: a.Addresses}
		if err := mayAsk(pools, pool, chosen, true); err != nil {
			return err
		}
	}
	if byClaim.MAC != "" && !network.AllowsChosenMAC {
		err := problem.Errorf("mac: network %s does not let pods choose a MAC address", config.Network).
			Fix("ask an administrator to set its allowChosenMAC with \"kubectl ndev set %s --allow-mac\"",
				config.Network)
		if multus.IsLiveNetworkName(config.Network) {
			err = problem.Errorf("mac: network %s belongs to a live NAD, so pods cannot choose a MAC address",
				config.Network).
				Fix("ask an administrator to convert the NAD with \"kubectl ndev convert\", and to set that network's " +
					"allowChosenMAC")
		}
		if config.CNI != nil { // The webhook may have added the parameter.
			err = fmt.Errorf("%w; for the target of a migration, restart the virtual machine instead", err)
		}
		return err
	}
	return nil
}

// isAnnotated reports whether the pod chooses an address for the device's interface. A bond is one interface.
func (w *wanted) isAnnotated() bool { return len(w.choice.Keys) > 0 && w.config.BondMember == 0 }

// checkOneDevice refuses annotations that two interfaces of the pod would share.
func (c *Checker) checkOneDevice(txn statedb.ReadTxn, claim tables.ClaimRef, pod kubetypes.UID, devices []*wanted,
) error {
	interfaces := map[string]int{}
	for row := range c.Allocations.List(txn, tables.AllocationsByPod(pod)) {
		if row.ClaimUID != claim.UID && row.Config.BondMember == 0 {
			interfaces[row.Config.Network]++
		}
	}
	for _, w := range devices {
		if !w.isAnnotated() {
			continue
		}
		interfaces[w.config.Network]++
		if interfaces[w.config.Network] > 1 {
			return w.errSeveralDevices()
		}
	}
	return nil
}

func (w *wanted) errSeveralDevices() error {
	return w.annotationError(problem.Errorf("the pod has several devices on network %s", w.config.Network).
		Fix("request only one, or set addresses and mac in the claim's parameters instead"))
}
