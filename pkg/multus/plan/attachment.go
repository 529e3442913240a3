// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package plan

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// ErrUnavailable marks the errors that can be resolved when an object is created or labeled.
var ErrUnavailable = errors.New("is not available")

// attachment is a selection together with the objects that replace its NetworkAttachmentDefinition.
type attachment struct {
	multus.Selection
	template *resourceapi.ResourceClaimTemplate
	driver   string
	// parameters are the template's claim parameters, merged into one object.
	parameters map[string]json.RawMessage
	// fromClass holds the parameters of the template's DeviceClass, and config holds the merged parameters of the class
	// and the template.
	fromClass, config types.DeviceConfig
	// joined is the network that config names, or nil.
	joined *v2alpha1.CiliumNetworkDriverNetwork
	// later are the selections that follow this one in the pod's annotation.
	later []multus.Selection
	// podReplacesDefault is true if any selection of the pod has a default-route.
	podReplacesDefault bool
}

// loadAttachment reads the objects of a selection, and checks that pods of the namespace may use them.
func loadAttachment(ctx context.Context, objects Objects, s multus.Selection, namespace string) (*attachment, error) {
	a := &attachment{Selection: s, template: &resourceapi.ResourceClaimTemplate{}}
	err := a.load(ctx, objects, namespace)
	if s.Network.Namespace == namespace {
		return a, err
	}
	// Use one message for all causes, so that a tenant learns nothing about the objects of another namespace.
	if err != nil || !a.isShared() {
		return nil, fmt.Errorf("it %w to namespace %s; its ResourceClaimTemplate must be valid, its network's "+
			"namespaceSelector must select this namespace, and a template with a static address or without a network "+
			"needs the annotation %s=true", ErrUnavailable, namespace, multus.AllNamespacesAnnotation)
	}
	return a, nil
}

// isShared reports whether another namespace that may join the template's network may also use the template. Static
// addresses belong to the template's owner.
func (a *attachment) isShared() bool {
	if a.template.Annotations[multus.AllNamespacesAnnotation] == "true" {
		return true
	}
	return a.joined != nil && len(a.config.WithAllAddresses().Addresses) == 0 && a.config.MAC == ""
}

func (a *attachment) load(ctx context.Context, objects Objects, namespace string) error {
	err := objects.Get(ctx, a.Network, a.template)
	if apierrors.IsNotFound(err) || (err == nil && a.template.Labels[multus.AttachmentLabel] != "true") {
		return fmt.Errorf("a ResourceClaimTemplate with that name and the label %s=true %w; create it from the "+
			"NetworkAttachmentDefinition with kubectl ndev convert", multus.AttachmentLabel, ErrUnavailable)
	}
	if err != nil {
		return err
	}
	class := &resourceapi.DeviceClass{}
	if !a.isBond() {
		requests := a.template.Spec.Spec.Devices.Requests
		if len(requests) != 1 || requests[0].Exactly == nil || requests[0].Exactly.Count > 1 ||
			requests[0].Exactly.AllocationMode == resourceapi.DeviceAllocationModeAll {
			return errors.New("its ResourceClaimTemplate must have one request for exactly one device")
		}
		if err := get(ctx, objects, "DeviceClass", requests[0].Exactly.DeviceClassName, class); err != nil {
			return err
		}
	}
	if err := a.readParameters(class); err != nil || a.config.Network == "" {
		return err
	}
	a.joined = &v2alpha1.CiliumNetworkDriverNetwork{}
	if err := get(ctx, objects, v2alpha1.NetworkKind, a.config.Network, a.joined); err != nil {
		return err
	}
	return checkNamespace(ctx, objects, a.joined, namespace)
}

// get reads a cluster-scoped object.
func get(ctx context.Context, objects Objects, kind, name string, into client.Object) error {
	err := objects.Get(ctx, client.ObjectKey{Name: name}, into)
	if apierrors.IsNotFound(err) {
		return fmt.Errorf("%s %s %w; create it", kind, name, ErrUnavailable)
	}
	return err
}

// readParameters merges the parameters in the order in which the agent applies them.
func (a *attachment) readParameters(class *resourceapi.DeviceClass) error {
	entries := slices.Clone(a.template.Spec.Spec.Devices.Config)
	slices.SortStableFunc(entries, func(x, y resourceapi.DeviceClaimConfiguration) int {
		return cmp.Compare(min(len(x.Requests), 1), min(len(y.Requests), 1))
	})
	var own types.DeviceConfig
	a.parameters = map[string]json.RawMessage{}
	for _, entry := range entries {
		config, err := a.parse(entry.Opaque)
		if err == nil {
			err = json.Unmarshal(entry.Opaque.Parameters.Raw, &a.parameters)
		}
		if err != nil {
			return fmt.Errorf("parameters of its ResourceClaimTemplate: %w", err)
		}
		own = own.Override(config)
	}
	for _, entry := range class.Spec.Config {
		config, err := a.parse(entry.Opaque)
		if err != nil {
			return fmt.Errorf("parameters of DeviceClass %s: %w", class.Name, err)
		}
		a.fromClass = a.fromClass.Override(config)
	}
	a.driver = cmp.Or(a.driver, v2alpha1.DefaultDriverName)
	a.config = a.fromClass.Override(own)
	return nil
}

// parse decodes parameters, and takes the driver's name from them because clusters can rename the driver.
func (a *attachment) parse(opaque *resourceapi.OpaqueDeviceConfiguration) (types.DeviceConfig, error) {
	if opaque == nil || (a.driver != "" && a.driver != opaque.Driver) {
		return types.DeviceConfig{}, errors.New("they must all be opaque parameters for one driver")
	}
	a.driver = opaque.Driver
	return types.ParseDeviceConfig(opaque.Parameters.Raw)
}

func checkNamespace(
	ctx context.Context, objects Objects, network *v2alpha1.CiliumNetworkDriverNetwork, name string,
) error {
	selector, err := metav1.LabelSelectorAsSelector(network.Spec.NamespaceSelector.AsLabelSelector())
	if err != nil {
		return fmt.Errorf("namespaceSelector of network %s: %w", network.Name, err)
	}
	namespace := NamespaceMetadata()
	if err := get(ctx, objects, "Namespace", name, namespace); err != nil {
		return err
	}
	if !selector.Matches(labels.Set(namespace.Labels)) {
		return fmt.Errorf("%s %s %w to namespace %s; ask an administrator to extend its namespaceSelector",
			v2alpha1.NetworkKind, network.Name, ErrUnavailable, name)
	}
	return nil
}

// NamespaceMetadata returns an empty object of the type in which [Claims] reads namespaces.
func NamespaceMetadata() *metav1.PartialObjectMetadata {
	return &metav1.PartialObjectMetadata{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Namespace"}}
}

// hasParent reports whether the attachment's CNI plugin has created an interface on a link of the node.
func (a *attachment) hasParent() bool {
	return devicekind.OfPlugin(a.config.CNISettings().Plugin).HasParent
}

func (a *attachment) isBond() bool { return len(a.bondLinks()) > 0 }

// bondLinks returns the interface names of a bond's members.
func (a *attachment) bondLinks() []string {
	return multus.SplitList(a.template.Annotations[multus.BondLinksAnnotation])
}

// claimParameters returns the template's parameters, overridden by what the pod asks for. All of them go into the
// claim, where the pool's limits apply, and none into a DeviceClass.
func (a *attachment) claimParameters() ([]byte, error) {
	parameters := maps.Clone(a.parameters)
	var errs []error
	set := func(name string, value any) {
		raw, err := json.Marshal(value)
		parameters[name] = raw
		errs = append(errs, err)
	}
	if a.config.Driver == "" { // A device with a userspace driver has no interface to name.
		set("podIfName", a.Interface)
	}
	if len(a.IPs) > 0 {
		set("addresses", a.addresses())
	}
	if a.MAC != "" {
		set("mac", a.MAC)
	}
	if a.DefaultRoute {
		routes, err := a.routes()
		set("routes", routes)
		errs = append(errs, err)
	}
	if a.config.CNI != nil || a.DefaultRoute {
		set("cni", a.cni())
	}
	sysctls, err := a.sysctlParameters()
	if err != nil {
		return nil, err
	}
	for name, values := range sysctls {
		set(name, values)
	}
	raw, err := json.Marshal(parameters)
	if err := errors.Join(append(errs, err)...); err != nil {
		return nil, err
	}
	config, err := types.ParseDeviceConfig(raw)
	if err != nil {
		return nil, err
	}
	return raw, a.fromClass.Override(config).CheckTogether()
}

// addresses returns the pod's IPs. Multus needs their prefix lengths, but a static IP of a network is written without a
// prefix length.
func (a *attachment) addresses() []string {
	var addresses []string
	if a.addsIPs() {
		for _, own := range a.config.Addresses {
			addresses = append(addresses, own.String())
		}
	}
	addresses = append(addresses, a.IPs...)
	for i, text := range addresses {
		prefix, err := netip.ParsePrefix(text)
		isSubnet := func(s v2alpha1.NetworkSubnet) bool {
			subnet, err := netip.ParsePrefix(s.CIDR)
			return err == nil && subnet.Contains(prefix.Addr())
		}
		if err == nil && a.joined != nil && slices.ContainsFunc(a.joined.Spec.Subnets, isSubnet) {
			addresses[i] = prefix.Addr().String()
		}
	}
	return addresses
}
