// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/ownership"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// update is a checked change of a network.
type update struct {
	// network is the object to write, or nil if it stays as it is.
	network *unstructured.Unstructured
	// templates are to be created, and obsolete ones to be deleted.
	templates, obsolete []*unstructured.Unstructured
	warnings            []string
	// pods is the number of pods on the network.
	pods int
}

// Set changes the settings of a network, and says what that means for its pods. It checks all changes before it makes
// one. With dryRun, it only checks.
func (c *Cluster) Set(ctx context.Context, name string, to Settings, dryRun bool) error {
	if err := checkName(name); err != nil {
		return err
	}
	if reflect.ValueOf(to).IsZero() {
		return errors.New("name what to change, such as --namespaces or --range; see --help")
	}
	s, err := c.readState(ctx)
	if err != nil {
		return err
	}
	key := &unstructured.Unstructured{}
	key.SetGroupVersionKind(networkKind)
	key.SetName(name)
	var u *update
	err = c.modify(ctx, key, func(current *unstructured.Unstructured) (err error) {
		if current == nil {
			return errNoNetwork(name)
		}
		if u, err = c.planUpdate(ctx, s, current, to); err != nil {
			return err
		}
		if dryRun {
			return c.applyUpdate(ctx, u, true)
		}
		silent := Cluster{c.api, io.Discard}
		if err := silent.applyUpdate(ctx, u, true); err != nil {
			return err
		}
		if err := c.applyUpdate(ctx, u, false); err != nil {
			return fmt.Errorf("%w; run the command again to complete the change", err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	switch {
	case u.network == nil:
		c.report("The network %s has these settings already.", name)
	case dryRun:
		c.report("Would update %s.", describe(key))
	default:
		c.report("Updated %s.", describe(key))
	}
	if u.network != nil && u.pods > 0 {
		c.report(`Its running pods (%d) keep their addresses and routes until they are recreated. "kubectl ndev `+
			`describe %s" names those that differ.`, u.pods, name)
	}
	warn(c.progress, u.warnings)
	return nil
}

func errNoNetwork(name string) error {
	return fmt.Errorf("there is no network %s; \"kubectl ndev list\" shows the networks", name)
}

// settable matches the flags of [describeSettings] that set can change, with their values.
var settable = regexp.MustCompile(
	` --((range|static-range|gateway|keep-on-eth0|namespaces) \S+|multicast|all-namespaces|allow-mac=\w+)`)

// errOtherSettings recommends set only if that command can make the change.
func errOtherSettings(name, have, want string) error {
	fix := fmt.Sprintf(`remove it with "kubectl ndev delete %s", and run this command again`, name)
	if settable.ReplaceAllString(have, "") == settable.ReplaceAllString(want, "") {
		fix = fmt.Sprintf(`change it with "kubectl ndev set %s"`, name)
	}
	return fmt.Errorf("the network %s exists with other settings (%s); %s", name, have, fix)
}

func (c *Cluster) planUpdate(ctx context.Context, s *state, current *unstructured.Unstructured, to Settings,
) (*update, error) {
	before, err := decodeForUpdate(current)
	if err != nil {
		return nil, err
	}
	u, after := &update{}, before.DeepCopy()
	if err := to.applyTo(&after.Spec); err != nil {
		return nil, err
	}
	if err := checkLasts(current, before.Spec, after.Spec); err != nil {
		return nil, err
	}
	if err := after.Validate(); err != nil {
		return nil, fmt.Errorf("the network would be invalid: %w", err)
	}
	flags := parseFlags(before.Annotations[settingsAnnotation])
	if !equality.Semantic.DeepEqual(before.Spec.Subnets, after.Spec.Subnets) || to.KeepOnEth0 != nil {
		had := before.Spec.ManagedAddresses()
		isNew := func(r netipx.IPRange) bool { return !had.ContainsRange(r) }
		grows := slices.ContainsFunc(after.Spec.ManagedAddresses().Ranges(), isNew)
		// An existing conflict must not block a change that adds neither an address nor a gateway.
		noNewGateway := func(a, b v2alpha1.NetworkSubnet) bool { return b.Gateway == "" || a.Gateway == b.Gateway }
		adds := grows || !slices.EqualFunc(before.Spec.Subnets, after.Spec.Subnets, noNewGateway)
		if conflict := s.conflictOf(after, nil); conflict != "" && (adds || s.conflictOf(before, nil) == "") {
			return nil, fmt.Errorf("%s; keep the ranges and the gateway out of that network's ranges", conflict)
		}
		if grows {
			u.warnings = s.protectHosts(&after.Spec, flags)
			u.warnings = append(u.warnings, c.checkLoadBalancers(ctx, s, after.Name, &after.Spec)...)
		}
		if err := c.checkHeldAddresses(ctx, u, before, after); err != nil {
			return nil, err
		}
	}
	if err := c.checkAccess(ctx, u, before, after, to); err != nil {
		return nil, err
	}
	if !equality.Semantic.DeepEqual(before.Spec, after.Spec) {
		if ownership.IsApplied(current) {
			u.warnings = append(u.warnings, fileWarning(before, after))
		}
		u.network = current.DeepCopy()
		if u.network.Object["spec"], err = runtime.DefaultUnstructuredConverter.ToUnstructured(&after.Spec); err != nil {
			return nil, err
		}
		if wasCreatedHere(current) {
			annotate(u.network, settingsAnnotation, describeSettings(flags, &after.Spec))
		}
	}
	if !wasCreatedHere(current) || to.Namespaces == nil {
		return u, nil
	}
	return u, c.planTemplates(ctx, u, after.Name, to)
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
	owner := ownership.Of(object)
	isConverted := owner == ownership.NAD && !multus.IsLiveNetworkName(object.GetName())
	if owner == "" || isConverted && equality.Semantic.DeepEqual(ownership.KeepBesideNAD(before, after), after) {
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

// checkHeldAddresses refuses a gateway that a pod has, and warns of the addresses that leave the ranges.
func (c *Cluster) checkHeldAddresses(ctx context.Context, u *update, before, after *v2alpha1.CiliumNetworkDriverNetwork,
) error {
	was, is := before.Spec.ManagedAddresses(), after.Spec.ManagedAddresses()
	var outside []string
	var refusal error
	err := eachAs(ctx, c, addressKind, "", func(held *v2alpha1.CiliumNetworkDriverAddress) {
		a := held.Spec
		addr, _ := netip.ParseAddr(a.Address)
		switch {
		case a.Network != after.Name || a.State == v2alpha1.AddressReleased:
		case slices.ContainsFunc(after.Spec.Subnets, func(s v2alpha1.NetworkSubnet) bool { return s.Gateway == a.Address }):
			refusal = fmt.Errorf("--gateway: pod %s/%s has the address %s; delete that pod first", a.Namespace, a.Pod.Name, addr)
		case was.Contains(addr) && !is.Contains(addr):
			outside = append(outside, fmt.Sprintf("%s (pod %s/%s)", addr, a.Namespace, a.Pod.Name))
		}
	})
	if len(outside) > 0 {
		u.warnings = append(u.warnings, "These addresses stay in use, but are outside the new ranges, so no new pod "+
			"gets them: "+advice.Some(outside)+".")
	}
	return cmp.Or(err, refusal)
}

// checkAccess warns of the pods that lose a permission, and of the namespaces that gain a dangerous one.
func (c *Cluster) checkAccess(ctx context.Context, u *update, before, after *v2alpha1.CiliumNetworkDriverNetwork,
	to Settings) error {
	pods, err := c.usersOf(ctx, after.Name, before)
	u.pods = len(pods)
	excluded := slices.DeleteFunc(pods, func(pod string) bool {
		namespace, _, _ := strings.Cut(strings.TrimPrefix(pod, "pod "), "/")
		return to.admits(namespace)
	})
	if len(excluded) > 0 {
		u.warnings = append(u.warnings, "These pods stay on the network, but their namespaces may no longer join it, so "+
			"they cannot start again: "+advice.Some(excluded)+".")
	}
	if before.Spec.AllowChosenMAC && !after.Spec.AllowChosenMAC && u.pods > 0 {
		u.warnings = append(u.warnings, "A pod with a chosen MAC address keeps it, but cannot start again.")
	}
	return err
}

// admits is false if the settings exclude the namespace.
func (s Settings) admits(namespace string) bool {
	return s.Namespaces == nil || s.AllNamespaces || slices.Contains(s.Namespaces, namespace)
}

// planTemplates leaves alone the templates that users have written.
func (c *Cluster) planTemplates(ctx context.Context, u *update, network string, to Settings) error {
	missing := sorted(to.Namespaces)
	selector := fields.OneTermEqualSelector(metav1.ObjectNameField, network).String()
	err := c.each(ctx, templateKind, selector, func(template *unstructured.Unstructured) error {
		missing = slices.DeleteFunc(missing, func(namespace string) bool { return namespace == template.GetNamespace() })
		if wasCreatedHere(template) && !to.admits(template.GetNamespace()) {
			u.obsolete = append(u.obsolete, template)
		}
		return nil
	})
	if err == nil {
		u.templates, err = manifests(templatesOf(network, missing))
	}
	return err
}

// applyUpdate goes in an order in which each namespace that may join has its template, wherever it fails.
func (c *Cluster) applyUpdate(ctx context.Context, u *update, dryRun bool) error {
	for _, template := range u.templates {
		annotate(template, createdAnnotation, keyOf(template))
		if _, err := c.applyObject(ctx, template, dryRun); err != nil {
			return err
		}
	}
	if u.network != nil {
		if _, err := c.write(ctx, u.network, dryRun); err != nil {
			return err
		}
	}
	for _, template := range u.obsolete {
		if err := c.delete(ctx, template, dryRun); err != nil {
			return err
		}
	}
	return nil
}
