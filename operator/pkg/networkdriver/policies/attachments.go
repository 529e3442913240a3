// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"maps"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// attachments returns for each namespace the listed definitions that its policies name.
//
// A definition that has the name of another network is there even without a policy. An agent thus never takes the name
// in a new policy for that network, even while the operator is down.
func (in *cluster) attachments() map[string]netpolicy.Attachments {
	listed := netpolicy.Attachments{}
	for name, network := range in.networks {
		if network.Spec.Policy != nil {
			listed.Add(name, network.Spec.Policy.Attachments...)
		}
	}
	all := map[string]netpolicy.Attachments{}
	add := func(namespace, definition string, networks []string) {
		if all[namespace] == nil {
			all[namespace] = netpolicy.Attachments{}
		}
		for _, network := range networks {
			all[namespace].Add(network, definition)
		}
	}
	for definition, networks := range listed {
		if namespace, name, _ := strings.Cut(definition, "/"); in.networks[name] != nil && !slices.Contains(networks, name) {
			add(namespace, definition, networks)
		}
	}
	retained := in.retained()
	for namespace, policies := range in.policies {
		// A prepared device keeps the list that its network had then.
		kept := netpolicy.Attachments{}
		for _, m := range in.members[namespace] {
			if m.Policy != nil {
				kept.Add(m.Network, m.Policy.Attachments...)
			}
		}
		for _, p := range policies {
			for _, entry := range p.For {
				definition := p.Attachment(entry)
				add(namespace, definition, slices.Concat(listed[definition], kept[definition], retained[namespace][definition]))
			}
		}
	}
	return all
}

// retained returns what the agents know about the operator's networks on which a namespace still has pods. Deleting or
// changing a live definition thus takes no policy away from those pods, whoever owns the definition.
func (in *cluster) retained() map[string]netpolicy.Attachments {
	all := map[string]netpolicy.Attachments{}
	for _, set := range in.stored {
		network := set.Spec.Network
		namespace := set.Spec.Namespace
		listed := set.Annotations[netpolicy.AttachmentsAnnotation]
		if listed == "" || !multus.IsLiveNetworkName(network) || !in.hasMember(network, namespace) {
			continue
		}
		if all[namespace] == nil {
			all[namespace] = netpolicy.Attachments{}
		}
		all[namespace].Add(network, multus.SplitList(listed)...)
	}
	return all
}

// addAttachments passes the attachments of a namespace on to the agents.
func (s specs) addAttachments(namespace string, attachments netpolicy.Attachments) {
	byNetwork := map[string][]string{}
	for _, definition := range slices.Sorted(maps.Keys(attachments)) {
		for _, network := range attachments[definition] {
			byNetwork[network] = append(byNetwork[network], definition)
		}
	}
	for network, definitions := range byNetwork {
		set := s.get(netpolicy.AttachmentSetName(network, namespace), network, namespace)
		set.Annotations = map[string]string{netpolicy.AttachmentsAnnotation: strings.Join(definitions, ",")}
	}
}
