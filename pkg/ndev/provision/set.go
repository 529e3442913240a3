// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/crdvalidation"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/managedby"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// update is a checked change of a network.
type update struct {
	before *network
	// network is the object to write, or nil if it stays as it is.
	network  *unstructured.Unstructured
	warnings []string
	// changesLimit is about the bandwidth, which reaches running pods, and changesMore about any other setting.
	changesLimit, changesMore bool
}

// Set changes the settings of a network, and says what that means for its pods. With dryRun, it only checks.
func (c *Cluster) Set(ctx context.Context, name string, to Change, dryRun bool) error {
	if err := checkName(name); err != nil {
		return err
	}
	if reflect.ValueOf(to).IsZero() {
		return errors.New("name what to change, such as --namespaces or --range; see --help")
	}
	s := c.newState(ctx)
	var u *update
	var pods []string
	var readPods sync.Once
	// The operator's write of the status can win the race.
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		current, err := c.get(ctx, networkKind, "", name)
		if err != nil {
			return err
		}
		if current == nil {
			return errNoNetwork(name)
		}
		u, err = c.planUpdate(ctx, s, current, to)
		if err != nil {
			return err
		}
		if u.network == nil {
			return nil
		}
		readPods.Do(func() { pods, err = c.usersOf(ctx, name, u.before) })
		if err != nil {
			return err
		}
		_, err = c.write(ctx, u.network, dryRun)
		return err
	})
	if err != nil {
		return err
	}
	switch {
	case u.network == nil:
		c.report("The network %s has these settings already.", name)
	case dryRun:
		c.report("Would update %s.", describe(u.network))
	default:
		c.report("Updated %s.", describe(u.network))
	}
	split := to.warnOfSplit(u.before, pods)
	if u.network != nil && len(pods) > 0 {
		if u.changesLimit {
			c.report(`Its running pods (%d) need no restart for the new bandwidth limit. This command does not wait `+
				`for their agents to apply it; "kubectl ndev pod NAME" shows a pod's limit.`, len(pods))
		}
		if u.changesMore && split == nil {
			c.report(`Its running pods (%d) keep their addresses and routes until they are recreated. "kubectl ndev `+
				`describe %s" names those that differ.`, len(pods), name)
		}
	}
	warn(c.progress, slices.Concat(u.warnings, split, to.warnOfAccess(u.before, pods)))
	return nil
}

func errNoNetwork(name string) error {
	return fmt.Errorf("there is no network %s; \"kubectl ndev list\" shows the networks", name)
}

// settable matches the flags of [describeSettings] that set can change, with their values.
var settable = regexp.MustCompile(
	` --((subnet|vlan|mtu|range|static-range|gateway|keep-on-eth0|namespaces) \S+|` +
		`multicast|all-namespaces|allow-\w+=\w+)`)

// errOtherSettings recommends set only if that command can make the change.
func errOtherSettings(name, have, want string) error {
	fix := fmt.Sprintf(`remove it with "kubectl ndev delete %s", and run this command again`, name)
	if settable.ReplaceAllString(have, "") == settable.ReplaceAllString(want, "") {
		fix = fmt.Sprintf(`change it with "kubectl ndev set %s"`, name)
	}
	return fmt.Errorf("the network %s exists with other settings (%s); %s", name, have, fix)
}

func (c *Cluster) planUpdate(ctx context.Context, s *state, current *unstructured.Unstructured, to Change,
) (*update, error) {
	before, err := decodeForUpdate(current)
	if err != nil {
		return nil, err
	}
	u := &update{before: before}
	after := before.DeepCopy()
	if err := to.applyTo(&after.Spec); err != nil {
		return nil, err
	}
	if err := checkLasts(current, before.Spec, after.Spec); err != nil {
		return nil, err
	}
	if err := crdvalidation.Network(after); err != nil {
		return nil, fmt.Errorf("the network would be invalid: %w", err)
	}
	moves := before.Spec.Vlan != after.Spec.Vlan
	if moves || !equality.Semantic.DeepEqual(before.Spec.Subnets, after.Spec.Subnets) || to.KeepOnEth0 != nil {
		// An existing conflict must not block a change that adds neither an address nor a gateway.
		if err := s.checkConflicts(before, after, addsAddresses(before, after)); err != nil {
			return nil, err
		}
		if err := s.checkOverlap(before, after); err != nil {
			return nil, err
		}
		if growsRanges(before, after) {
			if err := s.checkRanges(before, after); err != nil {
				return nil, err
			}
			u.warnings = c.checkAddresses(ctx, s, after)
		}
		warnings, refusal, err := c.checkHeldAddresses(ctx, before, after)
		if err != nil {
			return nil, err
		}
		if refusal != "" {
			return nil, errors.New("--gateway: " + refusal)
		}
		u.warnings = append(u.warnings, warnings...)
	}
	if after.Spec.MTU > before.Spec.MTU {
		warnings, err := c.checkMTU(ctx, &after.Spec)
		if err != nil {
			return nil, err
		}
		u.warnings = append(u.warnings, warnings...)
	}
	if err := c.checkNamespaces(ctx, to.Namespaces); err != nil {
		return nil, err
	}
	if !equality.Semantic.DeepEqual(before.Spec, after.Spec) {
		if managedby.IsApplied(current) {
			u.warnings = append(u.warnings, fileWarning(before, after))
		}
		withOldLimit := after.Spec
		withOldLimit.Bandwidth = before.Spec.Bandwidth
		u.changesLimit = !equality.Semantic.DeepEqual(before.Spec.Bandwidth, after.Spec.Bandwidth)
		u.changesMore = !equality.Semantic.DeepEqual(before.Spec, withOldLimit)
		u.network = current.DeepCopy()
		u.network.Object["spec"], err = runtime.DefaultUnstructuredConverter.ToUnstructured(&after.Spec)
		if err != nil {
			return nil, err
		}
	}
	if isOfEarlierRelease(current) && after.Spec.DeviceClass == nil && to.Namespaces != nil {
		u.warnings = append(u.warnings, fmt.Sprintf("The network is from kubectl-ndev 0.10.0 or earlier, so its claim "+
			"templates do not follow its namespaces. Copy the template %s into each new namespace, and delete it from "+
			"the former ones. The changelog says how to let the operator do that.", after.Name))
	}
	return u, nil
}

// growsRanges reports whether a change gives pods an address that they could not get before.
func growsRanges(before, after *network) bool {
	had := before.Spec.ManagedAddresses()
	isNew := func(r netipx.IPRange) bool { return !had.ContainsRange(r) }
	return slices.ContainsFunc(after.Spec.ManagedAddresses().Ranges(), isNew)
}

// addsAddresses reports whether a change brings an address or a gateway to a VLAN that did not have it.
func addsAddresses(before, after *network) bool {
	noNewGateway := func(a, b v2alpha1.NetworkSubnet) bool { return b.Gateway == "" || a.Gateway == b.Gateway }
	return before.Spec.Vlan != after.Spec.Vlan || growsRanges(before, after) ||
		!slices.EqualFunc(before.Spec.Subnets, after.Spec.Subnets, noNewGateway)
}

// checkConflicts reads the NodeConfigs only if another network has overlapping subnets in the same VLAN.
func (s *state) checkConflicts(before, after *network, adds bool) error {
	networks, err := s.networks()
	if err != nil {
		return err
	}
	segments := sync.OnceValue(func() *l2segment.Table {
		var configs map[string]*nodeConfig
		configs, err = s.configs()
		return segmentsOf(configs)
	})
	between := func(a, b []string) string { return segments().Between(a, b) }
	conflict := conflictOf(after, networks, between)
	if conflict != "" && (adds || conflictOf(before, networks, between) == "") {
		return fmt.Errorf("%s; keep the ranges and the gateway out of that network's ranges", conflict)
	}
	return err
}

// fileWarning is for a network that someone has applied. Another apply merges the two forms of a selector.
func fileWarning(before, after *v2alpha1.CiliumNetworkDriverNetwork) string {
	warning := "The network was applied from a file. Make the same change there, or the next apply can undo it"
	if equality.Semantic.DeepEqual(before.Spec.NamespaceSelector, after.Spec.NamespaceSelector) {
		return warning + "."
	}
	selector, _ := json.Marshal(after.Spec.NamespaceSelector) // It has only strings.
	return warning + " or lock all namespaces out. The file needs namespaceSelector: " + string(selector)
}

// checkLasts refuses a change that the network's owner would revert.
func checkLasts(object *unstructured.Unstructured, before, after networkSpec) error {
	owner := managedby.Of(object)
	isConverted := owner == managedby.NAD && !multus.IsLiveNetworkName(object.GetName())
	if owner == "" || (isConverted && equality.Semantic.DeepEqual(managedby.KeepBesideNAD(before, after), after)) {
		return nil
	}
	return fmt.Errorf("%s manages %s and would revert the change; edit its source", owner, describe(object))
}

// decodeForUpdate refuses a network in which a change would drop a field.
func decodeForUpdate(object *unstructured.Unstructured) (*v2alpha1.CiliumNetworkDriverNetwork, error) {
	network := &v2alpha1.CiliumNetworkDriverNetwork{}
	object = object.DeepCopy()
	delete(object.Object, "status")
	err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(object.Object, network, true)
	if err != nil {
		return nil, fmt.Errorf("cannot read all of %s; upgrade kubectl-ndev to the driver's version: %w",
			describe(object), err)
	}
	return network, nil
}

// checkHeldAddresses refuses a gateway that a pod has, and warns of the addresses that leave the ranges or whose subnet
// changes.
func (c *Cluster) checkHeldAddresses(ctx context.Context, before, after *network,
) (warnings []string, refusal string, _ error) {
	was := before.Spec.ManagedAddresses()
	is := after.Spec.ManagedAddresses()
	var outside, cutOff, resized []string
	err := c.read.AddressesOf(ctx, after.Name, func(held *v2alpha1.CiliumNetworkDriverAddress) {
		a := held.Spec
		addr, _ := netip.ParseAddr(a.Address)
		holder := fmt.Sprintf("%s (%s)", addr, a.DescribeOwner())
		isGateway := func(s v2alpha1.NetworkSubnet) bool { return s.Gateway == a.Address }
		switch had, has := subnetAround(&before.Spec, addr), subnetAround(&after.Spec, addr); {
		case a.State == v2alpha1.AddressReleased:
		case slices.ContainsFunc(after.Spec.Subnets, isGateway):
			refusal = fmt.Sprintf("%s has the address %s; delete it first", a.DescribeOwner(), addr)
		case had.IsValid() && !has.IsValid():
			cutOff = append(cutOff, holder)
		case had.Bits() > has.Bits():
			resized = append(resized, holder)
		case was.Contains(addr) && !is.Contains(addr):
			outside = append(outside, holder)
		}
	})
	if len(cutOff) > 0 {
		warnings = append(warnings, "These addresses are outside the new subnets, so their pods and new ones cannot "+
			"reach each other until you recreate them: "+advice.Some(cutOff)+". First change any address that a pod's "+
			"annotation chooses.")
	}
	if len(resized) > 0 {
		warnings = append(warnings, "These addresses keep their smaller subnet, so their pods cannot reach new pods "+
			"outside it until you recreate them: "+advice.Some(resized)+".")
	}
	if len(outside) > 0 {
		warnings = append(warnings, "These addresses stay in use, but are outside the new ranges, so no new pod "+
			"gets them: "+advice.Some(outside)+".")
	}
	return warnings, refusal, err
}

// warnOfAccess warns of the pods that lose a permission.
func (s Settings) warnOfAccess(before *network, pods []string) (warnings []string) {
	var excluded []string
	for _, pod := range pods {
		namespace, _, _ := strings.Cut(strings.TrimPrefix(pod, "pod "), "/")
		if !s.admits(namespace) {
			excluded = append(excluded, pod)
		}
	}
	if len(excluded) > 0 {
		warnings = append(warnings, "These pods stay on the network, but their namespaces may no longer join it, so "+
			"they cannot start again: "+advice.Some(excluded)+".")
	}
	if before.Spec.AllowChosenMAC && !ptr.Deref(s.AllowMAC, true) && len(pods) > 0 {
		warnings = append(warnings, "A pod with a chosen MAC address keeps it, but cannot start again.")
	}
	return warnings
}

// admits is false if the settings exclude the namespace.
func (s Settings) admits(namespace string) bool {
	return s.Namespaces == nil || s.AllNamespaces || slices.Contains(s.Namespaces, namespace)
}
