// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// This file leads from a limit, a class or a template to the network after which it is named. If the operator generates
// that object, it would revert an edit and report a user's copy, so the fix must be in the network.

// impliedNetworks returns the networks that a pod may mean before its claims have the parameters of their classes.
func (t *diagnoser) impliedNetworks() (names []string) {
	for _, l := range limitsOf(t.pod) {
		if name, ours := l.network(); ours {
			names = append(names, name)
		}
	}
	for _, state := range t.Claims {
		if state.Name == "" {
			names = append(append(names, state.Template), state.templateNetworks...)
		}
		for _, r := range state.Requests {
			if name := networkInClassName(r.Class); name != "" && len(state.Devices) == 0 {
				names = append(names, name)
			}
		}
	}
	return names
}

// networksOf returns the networks whose classes a template requests.
func networksOf(template *resourceapi.ResourceClaimTemplate) (names []string) {
	for _, request := range template.Spec.Spec.Devices.Requests {
		for _, r := range requestsOf(request) {
			if name := networkInClassName(r.Class); name != "" {
				names = append(names, name)
			}
		}
	}
	return names
}

func networkInClassName(class string) string {
	if name, found := strings.CutSuffix(class, blueprint.ClassName("")); found {
		return name
	}
	return ""
}

// generating returns the network of this name if it has deviceClass, and otherwise nil.
func (t *diagnoser) generating(name string) *v2alpha1.CiliumNetworkDriverNetwork {
	if n := t.networks[name]; n != nil && n.Spec.DeviceClass != nil {
		return n
	}
	return nil
}

// hasGeneratedTemplate goes by the content, because a user's own template can have a network's name.
func (t *diagnoser) hasGeneratedTemplate(state *ClaimState) bool {
	n := t.generating(state.Template)
	claim := t.claims[state.PodClaim]
	if n == nil {
		return false
	}
	if claim == nil {
		_, reason := supply.ClassTrouble(n)
		return reason != blueprint.ReasonTemplateBlocked
	}
	return slices.ContainsFunc(t.drivers, func(driver string) bool {
		template := blueprint.WithDefaults(blueprint.AccessOf(n, driver).Template(t.pod.Namespace))
		return equality.Semantic.DeepEqual(template.Spec.Spec, claim.Spec)
	})
}

// isClassOf reports whether a class has the network's name or joins it.
func (t *diagnoser) isClassOf(class *resourceapi.DeviceClass, network string) bool {
	return class.Name == blueprint.ClassName(network) || supply.NetworkOfClass(class, t.drivers) == network
}

// classSource names the object in which a user changes a class.
func (t *diagnoser) classSource(class string) string {
	if n := t.generating(networkInClassName(class)); n != nil {
		return "spec.deviceClass of network " + n.Name
	}
	return "DeviceClass " + class
}

// explainUngenerated adds to the advice about a missing class or template what the network of that name shows.
func (t *diagnoser) explainUngenerated(network string, a advice.Advice) (Kind, advice.Advice) {
	if n := t.generating(network); n != nil {
		trouble, reason := supply.ClassTrouble(n)
		if trouble.IsEmpty() {
			trouble = advice.Advice{Cause: "the operator has not created it yet", Fix: CheckOperator}
		}
		a.Cause = a.Cause + "; network " + network + ": " + trouble.Cause
		a.Fix = trouble.Fix
		if reason == blueprint.ReasonTemplateBlocked || reason == blueprint.ReasonNoNamespaces {
			return Mistake, a
		}
		return Fault, a
	}
	// The operator's class could lack what an existing one sets, such as vfio-pci.
	hasClass := slices.ContainsFunc(t.classes, func(c *resourceapi.DeviceClass) bool { return t.isClassOf(c, network) })
	if fix := supply.AddDeviceClass(t.networks[network]); fix != "" && t.classesRead && !hasClass {
		a.Cause = a.Cause + ", and network " + network + " has no deviceClass"
		a.Fix = fix + "; or " + a.Fix
	}
	return Mistake, a
}

// explainNoTemplate explains a missing template. create is the fix for one that no network provides.
func (t *diagnoser) explainNoTemplate(name, create string) (Kind, advice.Advice) {
	a := advice.Advice{Cause: "there is no ResourceClaimTemplate " + name + " in namespace " + t.pod.Namespace, Fix: create}
	switch n := t.networks[name]; {
	case !t.networksRead:
		a.Fix = "if it is a network's template, ask an administrator to check that network's namespaceSelector and " +
			"deviceClass; otherwise " + create
		return Unknown, a
	case n != nil && t.namespace != nil && !netpolicy.Selects(n, t.namespace.Labels):
		a.Cause = a.Cause + ", which may not join network " + name + t.selectorOf(name)
		a.Fix = t.admitNamespace(name)
		return Mistake, a
	}
	return t.explainUngenerated(name, a)
}

// unmetField explains by a network's fields why a node has no device of its class. It returns the zero value for another
// class, and if the claim's author has added a selector.
func (t *diagnoser) unmetField(d *demand, config *v2alpha1.CiliumNetworkDriverNodeConfig) advice.Advice {
	n := t.generating(networkInClassName(d.Class))
	if n == nil || (len(d.Selectors) > 0 && !t.hasGeneratedTemplate(d.claim)) {
		return advice.Advice{}
	}
	a := supply.UnmetField(n, config)
	if a.Fix != "" && len(d.Selectors) > 0 {
		a.Fix += "; after a change of the rails, recreate the pod" // Its claim has a copy of them.
	}
	return a
}

// editNetwork is [supply.EditNetwork] for a network that the caller may be unable to read.
func (t *diagnoser) editNetwork(name string) string {
	if t.isTenant {
		return ", which only an administrator can edit"
	}
	n := t.networks[name]
	if n == nil {
		n = blueprint.Network(name, v2alpha1.CiliumNetworkDriverNetworkSpec{})
	}
	return supply.EditNetwork(n)
}
