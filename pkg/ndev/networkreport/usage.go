// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkreport

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// usage returns the shortest way for a pod to join: a limit, an existing template, or a new template. A limit could
// take all its devices from one rail.
func (s *survey) usage(ctx context.Context, e *entry) string {
	var drop string
	if e.refusesNetRaw {
		drop = advice.DropNetRawLines
	}
	for _, class := range s.classes {
		name := class.Spec.ExtendedResourceName
		if name != nil && len(e.spec.Rails) <= 1 && supply.NetworkOfClass(class, s.drivers) == e.Name {
			return "A pod joins " + advice.LimitLines(*name) + drop
		}
	}
	var found *resourceapi.ResourceClaimTemplate
	err := s.read.Templates(ctx, s.Namespace, func(t *resourceapi.ResourceClaimTemplate) {
		if t.Labels[multus.GeneratedLabel] == "" && s.joins(t, e.Name) && (found == nil || t.Name == e.Name) {
			found = t
		}
	})
	s.wasRead("the claim templates", err)
	pod := "A pod in the namespace " + s.Namespace + " joins "
	switch {
	case found == nil && e.spec.DeviceClass != nil:
		return "A pod in a namespace that namespaceSelector matches joins " + advice.TemplateLines(e.Name) + drop
	case found == nil:
		return s.newTemplate(e) + "\nIt then joins " + advice.TemplateLines(e.Name) + drop
	case found.Labels[multus.AttachmentLabel] == "true":
		return pod + advice.TemplateLines(found.Name) + drop + fmt.Sprintf(
			"\nWith the Helm value multusAnnotations.enabled, this annotation is enough:\n\n    %s: %s\n",
			multus.NetworksAnnotation, found.Name)
	}
	return pod + advice.TemplateLines(found.Name) + drop
}

// joins reports whether a template's parameters, or else those of its classes, name the network.
func (s *survey) joins(t *resourceapi.ResourceClaimTemplate, network string) bool {
	if named := s.namedIn(t); named != "" {
		return named == network
	}
	return slices.ContainsFunc(t.Spec.Spec.Devices.Requests, func(r resourceapi.DeviceRequest) bool {
		if r.Exactly == nil {
			return false
		}
		if class, err := scheduling.Classes(s.classes).Get(r.Exactly.DeviceClassName); err == nil {
			return supply.NetworkOfClass(class, s.drivers) == network
		}
		return r.Exactly.DeviceClassName == blueprint.ClassName(network) // A tenant cannot read classes.
	})
}

// newTemplate returns a template with the network's own class, or else with a class for one of its pools.
func (s *survey) newTemplate(e *entry) string {
	const template = `A pod needs this template in its namespace:

  apiVersion: resource.k8s.io/v1
  kind: ResourceClaimTemplate
  metadata: {name: %q}
  spec:
    spec:
      devices:
        requests:
        - {name: net, exactly: {deviceClassName: %s}}
`
	var general string
	for _, class := range s.classes {
		switch supply.NetworkOfClass(class, s.drivers) {
		case e.Name:
			return fmt.Sprintf(template, e.Name, class.Name)
		case "":
			if general == "" && e.hasPoolFor(supply.NewSelector(s.drivers, class)) {
				general = class.Name
			}
		}
	}
	text := fmt.Sprintf(template+"        config:\n        - opaque: {driver: %s, parameters: {network: %[1]q}}\n",
		e.Name, cmp.Or(general, "CLASS"), cmp.Or(e.driver, s.drivers[0]))
	if general == "" {
		text += "\nReplace CLASS with a DeviceClass for the network's pools, as in " +
			"Documentation/usage/write-your-own-claims.md.\n"
	}
	if fix := supply.AddDeviceClass(e.object); fix != "" {
		text += "\nOr let the operator write the templates:\n  " + advice.Safe(fix) + "\n"
	}
	return text
}

func (e *entry) hasPoolFor(selector supply.Selector) bool {
	if e.selection == nil {
		return e.wish != nil && selector.MayUse(wishes.Pool(e.wish))
	}
	for _, o := range e.selection.offers {
		if slices.ContainsFunc(o.pools, func(p *offeredPool) bool { return selector.MayUse(p.config) }) {
			return true
		}
	}
	return false
}

// addNetworksOfTemplates finds the networks that a tenant can join, but has no pod on yet.
func (s *survey) addNetworksOfTemplates(ctx context.Context) {
	// The caller has learned already that the list of networks is incomplete.
	_ = s.read.Templates(ctx, s.Namespace, func(t *resourceapi.ResourceClaimTemplate) {
		if name := cmp.Or(s.namedIn(t), t.Name); s.wants(name) && s.joins(t, name) {
			if s.networks[name] == nil {
				s.add(name)
			}
			s.networks[name].summarize(t)
		}
	})
}

// summarize adds what the operator has written on the network's template. A tenant can change that for itself.
func (e *entry) summarize(t *resourceapi.ResourceClaimTemplate) {
	var s blueprint.Summary
	if json.Unmarshal([]byte(t.Annotations[blueprint.SummaryAnnotation]), &s) == nil {
		e.VLANs = s.VLANs
		e.Subnets = s.Subnets
		e.DHCP = s.DHCP
		e.MTU = s.MTU
		e.hasSummary = true
		e.SLAAC = s.SLAAC
	}
}

func (s *survey) namedIn(t *resourceapi.ResourceClaimTemplate) (network string) {
	for _, config := range t.Spec.Spec.Devices.Config {
		if named := supply.NetworkIn(config.Opaque, s.drivers); named != "" {
			network = named
		}
	}
	return network
}
