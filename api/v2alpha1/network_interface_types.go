// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

// NetworkInterface holds settings of an interface in the pod.
type NetworkInterface struct {
	// arpIgnore sets arp_ignore, which selects the ARP requests to answer.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=8
	ARPIgnore *int32 `json:"arpIgnore,omitempty"`

	// arpAnnounce sets arp_announce, which selects the source address of ARP requests.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=2
	ARPAnnounce *int32 `json:"arpAnnounce,omitempty"`

	// rpFilter sets rp_filter, the reverse path filter: 0 is off, 1 is strict and 2 is loose.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=2
	RPFilter *int32 `json:"rpFilter,omitempty"`

	// forwarding forwards packets that arrive on this interface. Linux then forwards IPv6 from all interfaces of the
	// pod.
	//
	// +optional
	Forwarding *bool `json:"forwarding,omitempty"`

	// acceptRA sets accept_ra: 0 ignores router advertisements, 1 accepts them unless forwarding, 2 always accepts
	// them. It defaults to 0, because any sender could become the pod's default router.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=2
	AcceptRA *int32 `json:"acceptRA,omitempty"`

	// sysctlIPv4 is like the claim parameter interfaceSysctlIPv4.
	//
	// +optional
	// +kubebuilder:validation:XValidation:rule="self.all(k, k in ['accept_local', 'accept_redirects', 'accept_source_route', 'arp_accept', 'arp_announce', 'arp_filter', 'arp_ignore', 'arp_notify', 'drop_gratuitous_arp', 'force_igmp_version', 'forwarding', 'ignore_routes_with_linkdown', 'promote_secondaries', 'proxy_arp', 'route_localnet', 'rp_filter', 'secure_redirects', 'send_redirects', 'src_valid_mark'])",message="only these sysctls are allowed: accept_local, accept_redirects, accept_source_route, arp_accept, arp_announce, arp_filter, arp_ignore, arp_notify, drop_gratuitous_arp, force_igmp_version, forwarding, ignore_routes_with_linkdown, promote_secondaries, proxy_arp, route_localnet, rp_filter, secure_redirects, send_redirects, src_valid_mark"
	SysctlIPv4 *Sysctls `json:"sysctlIPv4,omitempty"`

	// sysctlIPv6 is like interfaceSysctlIPv6.
	//
	// +optional
	// +kubebuilder:validation:XValidation:rule="self.all(k, k in ['accept_dad', 'accept_ra', 'accept_ra_defrtr', 'accept_ra_pinfo', 'accept_ra_rt_info_max_plen', 'accept_ra_rt_info_min_plen', 'accept_ra_rtr_pref', 'accept_redirects', 'accept_source_route', 'addr_gen_mode', 'autoconf', 'dad_transmits', 'disable_ipv6', 'forwarding', 'hop_limit', 'ignore_routes_with_linkdown', 'keep_addr_on_down', 'ndisc_notify', 'proxy_ndp', 'router_solicitations', 'use_tempaddr'])",message="only these sysctls are allowed: accept_dad, accept_ra, accept_ra_defrtr, accept_ra_pinfo, accept_ra_rt_info_max_plen, accept_ra_rt_info_min_plen, accept_ra_rtr_pref, accept_redirects, accept_source_route, addr_gen_mode, autoconf, dad_transmits, disable_ipv6, forwarding, hop_limit, ignore_routes_with_linkdown, keep_addr_on_down, ndisc_notify, proxy_ndp, router_solicitations, use_tempaddr"
	// +kubebuilder:validation:XValidation:rule="int(self.?hop_limit.orValue('1')) >= 1 && int(self.?hop_limit.orValue('1')) <= 255 && self.?addr_gen_mode.orValue('0') in ['0', '1', '3']",message="hop_limit must be 1 to 255, and addr_gen_mode 0, 1 or 3"
	SysctlIPv6 *Sysctls `json:"sysctlIPv6,omitempty"`

	// allMulticast receives all multicast frames.
	//
	// +optional
	AllMulticast bool `json:"allMulticast,omitempty"`

	// promiscuous receives all frames.
	//
	// +optional
	Promiscuous bool `json:"promiscuous,omitempty"`

	// features turns offloads on or off, named as for ethtool -K.
	//
	// +optional
	Features *Features `json:"features,omitempty"`

	// gsoMaxSize is in bytes, like the next three.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1280
	// +kubebuilder:validation:Maximum=524280
	GSOMaxSize int32 `json:"gsoMaxSize,omitempty"`

	// groMaxSize limits GRO.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1280
	// +kubebuilder:validation:Maximum=524280
	GROMaxSize int32 `json:"groMaxSize,omitempty"`

	// gsoIPv4MaxSize needs Linux 6.3.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1280
	// +kubebuilder:validation:Maximum=524280
	GSOIPv4MaxSize int32 `json:"gsoIPv4MaxSize,omitempty"`

	// groIPv4MaxSize needs Linux 6.3.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1280
	// +kubebuilder:validation:Maximum=524280
	GROIPv4MaxSize int32 `json:"groIPv4MaxSize,omitempty"`

	// vrf puts the interface and its routes into a VRF.
	//
	// +optional
	VRF *NetworkVRF `json:"vrf,omitempty"`

	NetworkTuning `json:",inline"`
}

// Sysctls maps per-interface sysctls to values.
//
// +kubebuilder:validation:MaxProperties=32
type Sysctls map[string]SysctlValue

// SysctlValue is a whole number from -1 to 999.
//
// +kubebuilder:validation:Pattern=`^(-1|0|[1-9][0-9]{0,2})$`
type SysctlValue string

// Features maps ethtool features to their state.
//
// +kubebuilder:validation:MaxProperties=32
// +kubebuilder:validation:XValidation:rule="self.all(k, k.matches('^[a-z0-9_-]{1,32}$'))",message="a name must be a feature that ethtool -k lists, such as rx-gro"
type Features map[string]bool

// NetworkVRF is a VRF in the pod.
type NetworkVRF struct {
	// name names the VRF device, which networks can share.
	//
	// +required
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9][A-Za-z0-9_.-]{0,14}$`
	Name string `json:"name"`

	// table is its routing table. By default the driver chooses one.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=1048575
	// +kubebuilder:validation:XValidation:rule="self < 253 || self > 255",message="tables 253 to 255 belong to the kernel"
	Table int32 `json:"table,omitempty"`
}
