// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// CheckOperator is the fix for an operator that does not act.
const CheckOperator = "start the operator, or read its log; to find it, run: " +
	"kubectl get pods -A -l 'app.kubernetes.io/name in (cilium-network-driver,cilium-operator)'"

// checkRequest checks that the pod asks for devices, in a way from which Kubernetes can make claims.
func (t *diagnoser) checkRequest() {
	if _, isStatic := t.pod.Annotations[corev1.MirrorPodAnnotationKey]; isStatic {
		t.missing(Mistake, seePending, "make it a DaemonSet",
			"the pod gets no device, because a static pod cannot have a claim")
		return
	}
	for i := range t.Claims {
		t.checkClaimExists(&t.Claims[i])
	}
	t.checkNodeName()
	awaitsDevicePlugin := t.pod.Spec.NodeName == "" && len(limitsOf(t.pod)) > 0
	if len(t.Claims)+len(t.limits) > 0 || awaitsDevicePlugin {
		return
	}
	t.checkMultusAnnotation()
	if len(t.Missing) == 0 && len(podaddress.Parse(t.pod)) == 0 {
		t.missing(Mistake, seePod, `choose a network from "kubectl ndev list", and recreate the pod with the lines `+
			`that "kubectl ndev describe NETWORK" prints`,
			"the pod requests no device: it has no claim and no limit for one")
	}
}

func (t *diagnoser) checkClaimExists(state *ClaimState) {
	claim := t.claims[state.PodClaim]
	subject := t.subject(state)
	create := "create it in namespace " + t.pod.Namespace + ", or recreate the pod with the right name"
	switch {
	case claim != nil && claim.DeletionTimestamp != nil && t.pod.Spec.NodeName == "":
		t.missing(Mistake, seePending, "delete the pods that still use it, and then create it again",
			"%s: ResourceClaim %s is being deleted", subject, claim.Name)
	case claim != nil:
	case state.Name != "" && (state.Template != "" || state.PodClaim == limitsClaim):
		t.missing(Mistake, seePending, "recreate the pod", "%s: ResourceClaim %s was deleted", subject, state.Name)
	case state.Name != "":
		t.missing(Mistake, seePending, create, "%s: there is no ResourceClaim %s", subject, state.Name)
	case t.noTemplate[state.PodClaim] && t.multusNetwork(state) != "":
		kind, a := t.explainEvent(Mistake, "FailedNetworkTemplate", "the operator has not created the claim template")
		t.advise(kind, seeMultus, subject, a)
	case t.noTemplate[state.PodClaim]:
		kind, a := t.explainNoTemplate(state.Template, create)
		t.advise(kind, seePending, subject, a)
	case len(t.noTemplate) == 0: // Otherwise, Kubernetes has stopped at the missing template.
		kind, a := t.explainNoClaim(state)
		t.advise(kind, seePending, subject, a)
	}
}

// explainNoClaim explains why Kubernetes has made no claim from a template that exists.
func (t *diagnoser) explainNoClaim(state *ClaimState) (Kind, advice.Advice) {
	if name := t.refusedNetwork(state); name != "" {
		return Mistake, advice.Advice{
			Cause: "namespace " + t.pod.Namespace + " may not join network " + name + t.selectorOf(name),
			Fix:   t.admitNamespace(name),
		}
	}
	if e := t.latest("FailedResourceClaimCreation"); e.Message != "" {
		return Mistake, explainRefusal(e.Message, "correct "+t.source(state)+", or the policy that refuses its claims")
	}
	return t.withoutEvent("Kubernetes has not created the claim yet",
		"if this persists, "+t.asAdministrator("check that kube-controller-manager runs"))
}

// refusedNetwork returns a network for which the chart's admission policy refuses the template's claims, or "".
func (t *diagnoser) refusedNetwork(state *ClaimState) string {
	for _, name := range state.templateNetworks {
		if n := t.networks[name]; n != nil && t.namespace != nil && !netpolicy.Selects(n, t.namespace.Labels) {
			return name
		}
	}
	return ""
}

// explainRefusal explains why the API server has not created an object.
func explainRefusal(message, fallback string) advice.Advice {
	if _, quota, found := strings.Cut(message, "exceeded quota: "); found {
		return advice.Advice{
			Cause: fmt.Sprintf("the namespace has exceeded its quota %q", quota),
			Fix:   "delete another pod that has such a device, or raise the ResourceQuota",
		}
	}
	if _, denial, found := strings.Cut(message, "' denied request: "); found { // An admission policy has refused it.
		message = denial
	}
	return advice.Quote(message, fallback)
}

// checkNodeName finds a pod that has a node, although the scheduler has not handled its claims.
func (t *diagnoser) checkNodeName() {
	_, isStatic := t.pod.Annotations[corev1.MirrorPodAnnotationKey]
	if t.pod.Spec.NodeName == "" || t.pod.Annotations[multus.AllocatedAnnotation] != "" || isStatic {
		return
	}
	bypassed := slices.ContainsFunc(t.limits, func(l limit) bool { _, ours := l.network(); return ours })
	for _, claim := range t.claims {
		bypassed = bypassed || claim.Status.Allocation == nil
	}
	if !bypassed {
		return
	}
	host := t.pod.Spec.NodeName
	if len(t.nodes) == 1 {
		host = cmp.Or(t.nodes[0].Labels[corev1.LabelHostname], host)
	}
	t.missing(Mistake, seePending,
		fmt.Sprintf(`recreate the pod with "nodeSelector: {%s: %s}" in place of nodeName`, corev1.LabelHostname, host),
		"the pod gets no device, because its nodeName bypasses the scheduler, which allocates devices")
}

// checkClasses checks that each limit and each request has a class that the scheduler can evaluate.
func (t *diagnoser) checkClasses() {
	for _, l := range t.limits {
		if t.classesRead && t.classes.ForResource(l.resource) == nil {
			t.checkUnknownLimit(l)
		}
	}
	var names []string
	for _, class := range t.classes {
		names = append(names, class.Name)
	}
	for i := range t.Claims {
		state := &t.Claims[i]
		for _, r := range state.Requests {
			if r.Offered != nil && r.Offered.NoClass {
				fix := "create the class, or correct " + t.source(state) + " and recreate the pod"
				if t.classesRead && len(names) > 0 {
					fix += "; the classes are: " + advice.Similar(r.Class, names)
				}
				kind, a := t.explainUngenerated(networkInClassName(r.Class),
					advice.Advice{Cause: "there is no DeviceClass " + r.Class, Fix: fix})
				t.advise(kind, seePending, t.subject(state), a)
			}
		}
	}
	nodes := t.candidates()
	for _, d := range t.demands {
		if i := slices.IndexFunc(nodes, func(n *corev1.Node) bool { return d.Nodes[n.Name].Err != nil }); i >= 0 {
			t.missing(Mistake, seePending, t.correctSelector(d)+`; if only some devices have an `+
				`attribute, first test "NAME" in device.attributes["DRIVER"]`,
				"%s: a selector fails for %q", t.demandSubject(d), d.Nodes[nodes[i].Name].Err)
		}
	}
}

// checkUnknownLimit explains a limit that no class provides.
func (t *diagnoser) checkUnknownLimit(l limit) {
	if class, implicit := strings.CutPrefix(l.resource, resourceapi.ResourceDeviceClassPrefix); implicit {
		t.missing(Mistake, seePending, "create the class, or recreate the pod with the right limit",
			"limit %s: there is no DeviceClass %s", l.resource, class)
		return
	}
	network, ours := l.network()
	if !ours && (!t.nodesRead || t.pod.Spec.NodeName != "") {
		return // A device plugin may provide it.
	}
	var known []string
	for _, class := range t.classes {
		if name := class.Spec.ExtendedResourceName; name != nil {
			known = append(known, *name)
		} else if t.isClassOf(class, network) {
			t.missing(Mistake, seePending,
				`recreate the pod with the lines that "kubectl ndev describe `+network+`" prints`,
				"limit %s: DeviceClass %s has no extendedResourceName, which needs Kubernetes 1.36", l.resource, class.Name)
			return
		}
	}
	const cause = "no DeviceClass provides a resource of this name"
	fix := "install the driver or the device plugin that provides it"
	if t.networks[network] != nil {
		fix = "create a class that provides it"
	} else if ours {
		fix = `create the network and its class with "kubectl ndev create ` + network + `"`
	}
	if !ours { // Only its domain can be misspelled.
		known = slices.DeleteFunc(known, func(name string) bool { return path.Base(name) != path.Base(l.resource) })
	}
	if len(known) > 0 {
		fix = "recreate the pod with a limit that exists (" + advice.Similar(l.resource, known) + "), or " + fix
	}
	kind, a := t.explainUngenerated(network, advice.Advice{Cause: cause, Fix: fix})
	t.advise(kind, seePending, "limit "+l.resource, a)
}

// multusNetwork returns the element of the pod's Multus annotation for which the webhook has added a claim, or "".
func (t *diagnoser) multusNetwork(state *ClaimState) string {
	selections, _ := multus.ParseNetworks(multus.AdmittedNetworks(t.pod.Annotations), t.pod.Namespace)
	for _, s := range selections {
		if state.PodClaim == multus.NamePrefix+s.ID {
			return s.Network.Name
		}
	}
	return ""
}

// subject names a claim as the pod's author knows it.
func (t *diagnoser) subject(state *ClaimState) string {
	if network := t.multusNetwork(state); network != "" {
		return "annotated network " + network
	}
	if state.PodClaim == limitsClaim {
		return "the pod's limits"
	}
	return "claim " + state.PodClaim
}

func (t *diagnoser) demandSubject(d *demand) string {
	switch {
	case d.claim.PodClaim == limitsClaim:
		return "limit " + d.Name
	case len(d.claim.Requests) > 1:
		return t.subject(d.claim) + ", request " + d.Name
	}
	return t.subject(d.claim)
}

// source names the object in which a user changes a claim.
func (t *diagnoser) source(state *ClaimState) string {
	if t.hasGeneratedTemplate(state) {
		return "network " + state.Template
	}
	if template := cmp.Or(t.multusNetwork(state), state.Template); template != "" {
		return "ResourceClaimTemplate " + template
	}
	if state.PodClaim == limitsClaim {
		return "the pod's limits"
	}
	return "ResourceClaim " + state.Name
}

// correctSelector returns the fix for a demand that selects the wrong devices.
func (t *diagnoser) correctSelector(d *demand) string {
	var sources []string
	if len(d.Selectors) > 0 && !t.hasGeneratedTemplate(d.claim) {
		sources = append(sources, t.source(d.claim))
	}
	if n := t.generating(networkInClassName(d.Class)); n == nil {
		sources = append(sources, "DeviceClass "+d.Class)
	} else if len(sources) == 0 {
		return "correct spec.pools or spec.rails of network " + n.Name
	}
	return "correct the selector in " + strings.Join(sources, " or ")
}
