// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package plan turns the networks annotation of a pod into claim templates. The operator's webhook runs it on the
// cluster's objects, and the converter on its own output.
package plan

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// Objects reads templates, DeviceClasses, networks and the metadata of namespaces.
type Objects interface {
	Get(ctx context.Context, key client.ObjectKey, into client.Object, options ...client.GetOption) error
}

// Plan is what a pod's annotation turns into.
type Plan struct {
	Claims []Claim
	// Replaced lists the device requests that stand in for each extended resource.
	Replaced map[corev1.ResourceName][]string
	// Warnings name the keys of the annotation that have no effect.
	Warnings []string
	// uncounted has the resources that give a pod the same for any count: a parent's RDMA device, or a bridge's marker.
	uncounted map[corev1.ResourceName]bool
	// sysctls are the pod's sysctls that the claims set.
	sysctls map[string]string
}

// Claim is one claim of a pod.
type Claim struct {
	// Entry is the claim's name in the pod.
	Entry    string
	Template *resourceapi.ResourceClaimTemplate
}

// Claims returns one claim for each selection, except that a bond's claim includes its members.
func Claims(ctx context.Context, objects Objects, selections []multus.Selection, namespace string) (Plan, error) {
	p := Plan{
		Replaced: map[corev1.ResourceName][]string{}, uncounted: map[corev1.ResourceName]bool{},
		sysctls: map[string]string{},
	}
	var attachments []*attachment
	replacesDefault := slices.ContainsFunc(selections, func(s multus.Selection) bool { return s.DefaultRoute })
	for i, s := range selections {
		a, err := loadAttachment(ctx, objects, s, namespace)
		if err != nil {
			return Plan{}, fmt.Errorf("network %s: %w", s.Network, err)
		}
		a.later = selections[i+1:]
		a.podReplacesDefault = replacesDefault
		attachments = append(attachments, a)
		p.Warnings = append(p.Warnings, a.dropIgnoredKeys()...)
		maps.Copy(p.sysctls, s.Sysctls)
		if name := corev1.ResourceName(a.template.Annotations[multus.ResourceNameAnnotation]); name != "" && !a.isBond() {
			p.Replaced[name] = append(p.Replaced[name], a.ID)
			p.uncounted[name] = p.uncounted[name] || a.hasParent()
		}
	}
	bondOf, err := assignMembers(attachments)
	if err != nil {
		return Plan{}, err
	}
	for _, a := range attachments {
		if bondOf[a] != nil {
			continue
		}
		devices := []*attachment{a}
		if a.isBond() {
			devices = nil
			for _, member := range attachments {
				if bondOf[member] == a {
					devices = append(devices, member)
				}
			}
		}
		a.keepGuestMAC(namespace)
		template, err := generateTemplate(a, devices, namespace)
		if err != nil {
			return Plan{}, fmt.Errorf("network %s: %w", a.Network, err)
		}
		p.Claims = append(p.Claims, Claim{Entry: multus.NamePrefix + a.ID, Template: template})
	}
	return p, nil
}

// assignMembers maps the members of all bonds to their bond.
func assignMembers(attachments []*attachment) (map[*attachment]*attachment, error) {
	bondOf := map[*attachment]*attachment{}
	for _, bond := range attachments {
		for _, link := range bond.bondLinks() {
			i := slices.IndexFunc(attachments, func(a *attachment) bool {
				return a.Interface == link && !a.isBond() && bondOf[a] == nil
			})
			if i < 0 {
				return nil, fmt.Errorf("network %s: the bond needs a member with the interface %.64q; add it to the "+
					"annotation", bond.Network, link)
			}
			if err := checkMember(bond, attachments[i]); err != nil {
				return nil, fmt.Errorf("network %s: member %s: %w", bond.Network, link, err)
			}
			bondOf[attachments[i]] = bond
		}
	}
	return bondOf, nil
}

// checkMember refuses the settings that a member would lose, because the bond's parameters apply to all its members.
func checkMember(bond, member *attachment) error {
	if len(member.IPs) > 0 || member.MAC != "" || member.DefaultRoute || len(member.Sysctls) > 0 {
		return fmt.Errorf("a member cannot have ips, mac, default-route or sysctls; remove them from network %s",
			member.Network)
	}
	if own := member.portSettings(); !reflect.ValueOf(own).IsZero() && !reflect.DeepEqual(own, bond.portSettings()) {
		return fmt.Errorf("network %s has other VLAN or VF settings than the bond; copy them to the bond's network",
			member.Network)
	}
	return nil
}

// portSettings returns the settings that the PF applies to the attachment's device.
func (a *attachment) portSettings() v2alpha1.CiliumNetworkDriverNetworkSpec {
	if a.joined == nil {
		return v2alpha1.CiliumNetworkDriverNetworkSpec{Vlan: int32(ptr.Deref(a.config.Vlan, 0))}
	}
	s := a.joined.Spec
	return v2alpha1.CiliumNetworkDriverNetworkSpec{
		Vlan: s.Vlan, VlanPriority: s.VlanPriority, VlanProtocol: s.VlanProtocol, VF: s.VF,
	}
}

// generateTemplate returns a template with a request for each of the devices, and with the parameters of the attachment
// a. The template's name is a hash of its spec, so pods with equal needs share a template, and a changed network never
// reuses an outdated one.
func generateTemplate(a *attachment, devices []*attachment, namespace string) (*resourceapi.ResourceClaimTemplate, error) {
	parameters, err := a.claimParameters()
	if err != nil {
		return nil, err
	}
	claim := resourceapi.DeviceClaim{Config: []resourceapi.DeviceClaimConfiguration{{
		DeviceConfiguration: resourceapi.DeviceConfiguration{Opaque: &resourceapi.OpaqueDeviceConfiguration{
			Driver: a.driver, Parameters: runtime.RawExtension{Raw: parameters},
		}},
	}}}
	for _, d := range devices {
		request := d.template.Spec.Spec.Devices.Requests[0]
		request.Name = d.ID
		claim.Requests = append(claim.Requests, request)
	}
	for _, constraint := range a.template.Spec.Spec.Devices.Constraints {
		constraint.Requests = nil
		claim.Constraints = append(claim.Constraints, constraint)
	}
	encoded, err := json.Marshal(claim)
	if err != nil {
		return nil, err
	}
	hash := sha256.Sum256(encoded)
	marked := map[string]string{multus.GeneratedLabel: "true"}
	return &resourceapi.ResourceClaimTemplate{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: fmt.Sprintf("%s%x", multus.NamePrefix, hash[:8]), Labels: marked},
		Spec: resourceapi.ResourceClaimTemplateSpec{
			ObjectMeta: metav1.ObjectMeta{Labels: marked}, Spec: resourceapi.ResourceClaimSpec{Devices: claim},
		},
	}, nil
}

// These patterns are exact, because the webhook removes a generated entry from a pod that requests no networks. The
// webhook's matchConditions have the same patterns.
var (
	generatedEntry    = regexp.MustCompile("^" + multus.NamePrefix + "net[0-9]+$")
	generatedTemplate = regexp.MustCompile("^" + multus.NamePrefix + "[0-9a-f]{16}$")
)

// IsGenerated reports whether the webhook added the entry to its pod.
func IsGenerated(entry corev1.PodResourceClaim) bool {
	return generatedEntry.MatchString(entry.Name) &&
		generatedTemplate.MatchString(ptr.Deref(entry.ResourceClaimTemplateName, ""))
}
