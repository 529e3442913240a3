// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// NetworkLinks is kubelet's default limit of pods, so that every pod of a node can have a subinterface.
const NetworkLinks = 110

// NetworkDevice names the NIC of a network, and the nodes that have it.
//
// +kubebuilder:validation:XValidation:rule="[has(self.macvlan), has(self.ipvlan), has(self.bridge), has(self.sriov), has(self.nic)].filter(x, x).size() <= 1",message="set only one of macvlan, ipvlan, bridge, sriov and nic"
// +kubebuilder:validation:XValidation:rule="!has(self.publish) || has(self.sriov)",message="applies only to sriov",fieldPath=".publish"
// +kubebuilder:validation:XValidation:rule="!self.?policyRouted.orValue(false) || has(self.sriov) || has(self.nic)",message="applies only to sriov and nic",fieldPath=".policyRouted"
// +kubebuilder:validation:XValidation:rule="!self.?allowSharedRDMA.orValue(false) || has(self.sriov) || has(self.nic)",message="applies only to sriov and nic",fieldPath=".allowSharedRDMA"
// +kubebuilder:validation:XValidation:rule="![self.?bridge.?ifName, self.?sriov.?ifName, self.?nic.?ifName].exists(n, n.orValue('none') == 'default')",message="only macvlan and ipvlan can use the NIC of the default route: name an interface"
// +kubebuilder:validation:XValidation:rule="!has(self.sriov) || !self.sriov.ifName.contains('#')",message="must name a PF, without a list of VFs",fieldPath=".sriov.ifName"
// +kubebuilder:validation:XValidation:rule="!has(self.otherIfNames) || !('default' in self.otherIfNames)",message="must name interfaces, and default is none",fieldPath=".otherIfNames"
// +kubebuilder:validation:XValidation:rule="!has(self.otherIfNames) || has(self.sriov) || has(self.nic) || self.otherIfNames.all(n, n.size() <= 15)",message="must be an interface name: 1 to 15 printable ASCII characters without space, '/' and ':', not '.' or '..'",fieldPath=".otherIfNames"
type NetworkDevice struct {
	DeviceChoice `json:",inline"`

	// nodeSelector selects the nodes by their labels. If it is unset, it selects all.
	//
	// +optional
	NodeSelector *LabelSelector `json:"nodeSelector,omitempty"`
}

// DeviceChoice is a NIC, with the way in which pods use it.
type DeviceChoice struct {
	// macvlan gives each pod a macvlan subinterface.
	//
	// +optional
	Macvlan *MacvlanParent `json:"macvlan,omitempty"`

	// ipvlan gives each pod an ipvlan subinterface.
	//
	// +optional
	IPvlan *IPvlanParent `json:"ipvlan,omitempty"`

	// bridge gives each pod a port of a Linux bridge.
	//
	// +optional
	Bridge *BridgeParent `json:"bridge,omitempty"`

	// sriov gives each pod a VF. The PF gets the largest vfCount and mtu of its networks, once no pod uses it. mtu
	// defaults to the network's. Without resize, a PF that has VFs keeps them, even if they are too few.
	//
	// +optional
	SRIOV *SRIOVDeviceConfig `json:"sriov,omitempty"`

	// nic moves a physical NIC into the pod.
	//
	// +optional
	NIC *PhysicalNIC `json:"nic,omitempty"`

	// otherIfNames are further names for nodes whose NICs differ. A node that lacks ifName takes the first of these that
	// it has, and keeps its choice while the network has pods there.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=8
	// +kubebuilder:validation:items:MaxLength=127
	// +kubebuilder:validation:items:Pattern=`^[!-"$-.0-9;-~]+$`
	OtherIfNames []string `json:"otherIfNames,omitempty"`

	// pool names the NIC's pool for classes and networks that list it, unless a config or another network has named it.
	// The network's own pods do not depend on it. The default is the kind and the NIC, such as macvlan-eth0.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:XValidation:rule="self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')",message="must be a DNS subdomain: lower case letters, digits, '-' and '.', each part beginning and ending with a letter or digit"
	Pool string `json:"pool,omitempty"`

	// publish is as in a pool.
	//
	// +optional
	// +kubebuilder:validation:Enum=VFs;PFs
	Publish string `json:"publish,omitempty"`

	// policyRouted is as in a pool's filter.
	//
	// +optional
	PolicyRouted bool `json:"policyRouted,omitempty"`

	// allowSharedRDMA is as in a pool, but only for this network.
	//
	// +optional
	AllowSharedRDMA bool `json:"allowSharedRDMA,omitempty"`

	// podCapabilities is as in a pool, but only for this network. The default is NetAdmin for sriov and nic, None for
	// ipvlan on the node's own NIC, and otherwise NetRaw.
	//
	// +optional
	// +kubebuilder:validation:Enum=None;NetRaw;NetAdmin
	PodCapabilities string `json:"podCapabilities,omitempty"`
}

// PhysicalNIC is a NIC that one pod gets as a whole.
type PhysicalNIC struct {
	// ifName is the NIC's interface name.
	//
	// +required
	// +kubebuilder:validation:MaxLength=127
	// +kubebuilder:validation:XValidation:rule="self.matches('^[!-.0-9;-~]+$') && self != '.' && self != '..'",message="must be an interface name or alternative name: printable ASCII characters without space, '/' and ':', not '.' or '..'"
	IfName string `json:"ifName"`
}

// Kind returns the name of the field that is set, the name of its device manager, and the NIC.
func (d *DeviceChoice) Kind() (name, manager, nic string) {
	switch {
	case d.Macvlan != nil:
		return "macvlan", "macvlan", d.Macvlan.IfName
	case d.IPvlan != nil:
		return "ipvlan", "ipvlan", d.IPvlan.IfName
	case d.Bridge != nil:
		return "bridge", "bridge", d.Bridge.IfName
	case d.SRIOV != nil:
		return "sriov", "sr-iov", d.SRIOV.IfName
	case d.NIC != nil:
		return "nic", "netdev", d.NIC.IfName
	}
	return "macvlan", "macvlan", DefaultParent
}

// PoolName returns the field pool or its default.
func (d *DeviceChoice) PoolName() string {
	if d.Pool != "" {
		return d.Pool
	}
	kind, _, nic := d.Kind()
	name := strings.TrimRight(kind+"-"+strings.Map(func(r rune) rune {
		if ('a' <= r && r <= 'z') || ('0' <= r && r <= '9') {
			return r
		}
		return '-'
	}, strings.ToLower(nic)), "-")
	if hash := hashOf(name); len(name) > maxDomainLength {
		return name[:maxDomainLength-len(hash)] + hash
	}
	return name
}

func hashOf(value any) string {
	encoded, _ := json.Marshal(value) // The callers' types have no value that JSON lacks.
	sum := sha256.Sum256(encoded)
	return fmt.Sprintf("%x", sum[:6])
}

// Wish returns what the network asks of its nodes, with all defaults, or nil if it names no device.
func (s *CiliumNetworkDriverNetworkSpec) Wish() *Wish {
	if s.Device == nil {
		return nil
	}
	w := &Wish{DeviceChoice: *s.Device.DeviceChoice.DeepCopy()}
	kind, _, nic := w.Kind()
	w.Pool = w.PoolName()
	switch {
	case w.IPvlan != nil:
		w.IPvlan.Mode = cmp.Or(w.IPvlan.Mode, defaultIPvlanMode)
		w.IPvlan.Links = cmp.Or(w.IPvlan.Links, NetworkLinks)
	case w.Bridge != nil:
		w.Bridge.Links = cmp.Or(w.Bridge.Links, NetworkLinks)
	case w.SRIOV != nil:
		w.SRIOV.MTU = cmp.Or(w.SRIOV.MTU, s.MTU)
		w.SRIOV.WaitForDrain = true
	case w.NIC != nil:
		w.AllowVFIO = s.DeviceClass != nil && s.DeviceClass.Driver != ""
	default:
		w.Macvlan = cmp.Or(w.Macvlan, &MacvlanParent{IfName: DefaultParent})
		w.Macvlan.Mode = cmp.Or(w.Macvlan.Mode, defaultMacvlanMode)
		w.Macvlan.Links = cmp.Or(w.Macvlan.Links, NetworkLinks)
	}
	identity := []any{kind, nic, s.Device.NodeSelector.terms()}
	if len(w.OtherIfNames) > 0 {
		identity = append(identity, w.OtherIfNames)
	}
	w.Attribute = "wish_" + hashOf(identity)
	w.Key = hashOf(w)
	return w
}

// terms returns the requirements in a form that does not depend on how they are written.
func (s *LabelSelector) terms() (terms []string) {
	selector := cmp.Or(s.AsLabelSelector(), &metav1.LabelSelector{})
	for key, value := range selector.MatchLabels {
		terms = append(terms, fmt.Sprint(key, " ", metav1.LabelSelectorOpIn, []string{value}))
	}
	for _, r := range selector.MatchExpressions {
		values := slices.Sorted(slices.Values(r.Values))
		terms = append(terms, fmt.Sprint(r.Key, " ", r.Operator, slices.Compact(values)))
	}
	slices.Sort(terms)
	return slices.Compact(terms)
}

// SharesParentRDMA reports whether claims may use the RDMA device of a parent.
func (d *DeviceChoice) SharesParentRDMA() bool {
	return (d.Macvlan != nil && d.Macvlan.RDMA) || (d.IPvlan != nil && d.IPvlan.RDMA)
}

// Validate refuses fields that exclude each other. Only the CRD of networks has these rules, and not that of wishes.
func (d *DeviceChoice) Validate(path *field.Path) (errs field.ErrorList) {
	forbid := func(isWrong bool, path *field.Path, message string) {
		if isWrong {
			errs = append(errs, field.Forbidden(path, message))
		}
	}
	kind, _, nic := d.Kind()
	isSet := []bool{d.Macvlan != nil, d.IPvlan != nil, d.Bridge != nil, d.SRIOV != nil, d.NIC != nil}
	isHardware := d.SRIOV != nil || d.NIC != nil
	forbid(len(slices.DeleteFunc(isSet, func(set bool) bool { return !set })) != 1, path,
		"set only one of macvlan, ipvlan, bridge, sriov and nic")
	forbid(d.Publish != "" && d.SRIOV == nil, path.Child("publish"), "applies only to sriov")
	forbid(d.PolicyRouted && !isHardware, path.Child("policyRouted"), "applies only to sriov and nic")
	forbid(d.AllowSharedRDMA && !isHardware, path.Child("allowSharedRDMA"), "applies only to sriov and nic")
	forbid(nic == DefaultParent && (isHardware || d.Bridge != nil), path,
		"only macvlan and ipvlan can use the NIC of the default route: name an interface")
	forbid(d.SRIOV != nil && strings.Contains(nic, "#"), path.Child(kind, "ifName"), "must name a PF, without a list of VFs")
	forbid(slices.Contains(d.OtherIfNames, DefaultParent), path.Child("otherIfNames"),
		"must name interfaces, and default is none")
	return errs
}
