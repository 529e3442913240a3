// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package cardmodel models SR-IOV network cards for tests. A [Card] describes a card's kernel drivers as data, and a
// [Node] simulates that card: it keeps a sysfs tree in a directory, and answers rtnetlink and ethtool requests in place
// of the kernel. [Generate] combines the cards with the habits of other drivers.
//
// The behavior is read from the source of Linux, and a comment names the function behind each fact. Firmware is not
// modeled, and all durations are estimates. A Node waits with package time, so run it under testing/synctest.
package cardmodel

import (
	"time"

	"golang.org/x/sys/unix"
)

// Setting is something that a PF can set for a VF.
type Setting string

// The settings. Priority and QinQ (802.1ad) are part of the request that sets the VLAN.
const (
	VLAN       Setting = "vlan"
	Priority   Setting = "priority"
	QinQ       Setting = "802.1ad"
	MAC        Setting = "mac"
	Trust      Setting = "trust"
	SpoofCheck Setting = "spoofchk"
	LinkState  Setting = "state"
	MinRate    Setting = "min_tx_rate"
	MaxRate    Setting = "max_tx_rate"
)

// Card describes the behavior of a card's PF and VF drivers.
type Card struct {
	Name               string
	PFDriver, VFDriver string
	Vendor, VFDeviceID string

	// InfiniBand cards have IPoIB interfaces unless NoIPoIB is set, which stands for a node without that module.
	InfiniBand, NoIPoIB bool
	// NoGUIDs leaves new InfiniBand VFs as the firmware creates them: without a GUID, and with their link disabled.
	NoGUIDs bool
	// Switchdev gives each VF a representor, which alone controls the VF's link.
	Switchdev bool

	// Refuses holds the error for each unsupported setting. Setting a VLAN, priority or rate to 0 is always accepted.
	Refuses map[Setting]unix.Errno
	// Unreported settings appear as -1 in the VF table.
	Unreported []Setting

	// MirrorsMAC makes the VF table copy the address that a VF chooses, when the VF sets it or goes up. An address that
	// the PF has set stops an untrusted VF from choosing another.
	MirrorsMAC bool
	// PinRefusesFilters makes the PF refuse further MAC filters of an untrusted VF whose address the PF has set. A card
	// whose firmware decides is modeled without it.
	PinRefusesFilters bool
	// ClearDropsFilter makes a cleared address cut off the VF's interface until that sets an address or goes down.
	ClearDropsFilter bool
	// ForgetsMAC clears the address that MirrorsMAC has copied when the VF goes down.
	ForgetsMAC bool
	// IgnoresSameMAC makes the PF ignore a request to set the address that the VF table already shows.
	IgnoresSameMAC bool
	// InitialMAC gives a new VF an address in the VF table.
	InitialMAC bool
	// InitialSpoofCheck turns the check on for a new VF. The check drops frames whose source is not the table's address.
	InitialSpoofCheck bool

	// HidesVLANProtocol makes the VF table show 802.1Q for every VLAN. The PF then also ignores a request that changes
	// only the protocol.
	HidesVLANProtocol bool
	// MACStall is how long a change of the interface's address holds the kernel's lock before it fails with EAGAIN. The
	// PF gets the request only afterwards, and its answer changes the interface or not.
	MACStall time.Duration

	// ResetTime is how long a VF is in a reset after its driver changed. The VF table then lacks the VF, and requests
	// for it fail with ResetError.
	ResetTime  time.Duration
	ResetError unix.Errno
	// ResetKeepsEntry leaves the VF in the VF table during a reset.
	ResetKeepsEntry bool
	// Restarts lists the settings after which the VF's interface answers EBUSY for RestartTime. TrustRestartTime
	// replaces that time for a change of trust, if it is longer.
	Restarts                      []Setting
	RestartTime, TrustRestartTime time.Duration
	// RestartIsReset makes the PF treat a VF that restarts like one in a reset.
	RestartIsReset bool
	// QueuesRestart makes a change of rings or channels restart the interface. The request waits for that with the
	// kernel's lock, and fails with EBUSY if that takes too long. The change takes effect all the same.
	QueuesRestart bool
	// CarrierTime is how long a VF's interface has no carrier after it went up or restarted.
	CarrierTime time.Duration

	// HidesRSSWhileDown makes an interface that is down report a key and a table of zeros.
	HidesRSSWhileDown bool
	// RSSKey says when the driver draws another key.
	RSSKey KeyLifetime
	// VLANTakesOffloads leaves the VLAN offloads out of an interface that is created in a port VLAN.
	VLANTakesOffloads bool

	// UdevDelay is how long a new interface has the kernel's name. With UdevNamesRDMA, the same holds for an RDMA
	// device that appears on the host.
	UdevDelay     time.Duration
	UdevNamesRDMA bool

	// RDMAPrefix starts the names of the RDMA devices. It is empty if VFs have none.
	RDMAPrefix string
	// RDMANamesPerNamespace lets a new RDMA device take the name of one in a pod, as Linux does since 7.3.
	RDMANamesPerNamespace bool
	// GUIDFromMAC derives a VF's node GUID from the VF table's address when the VF's driver is bound.
	GUIDFromMAC bool

	// CreateTime is the time to create one VF, and BindTime the time to bind or unbind its kernel driver.
	CreateTime, BindTime time.Duration

	// Defect breaks the card.
	Defect Defect
}

// KeyLifetime is how long an RSS key lasts.
type KeyLifetime int

const (
	// KeyPerBoot is the key that netdev_rss_key_fill gives to all drivers.
	KeyPerBoot KeyLifetime = iota
	// KeyPerBind is drawn for each new interface.
	KeyPerBind
	// KeyPerOpen is drawn whenever the interface goes up, and cannot be set.
	KeyPerOpen
)

// Defect is a way in which a card is broken. No driver is meant to behave like this.
type Defect string

// The defects.
const (
	DropsFrames Defect = "drops all frames"
	// DropsPinnedVLAN needs a VLAN and an address that the PF has set, at the same time.
	DropsPinnedVLAN Defect = "drops the frames of a pinned VF in a VLAN"
	NoCarrier       Defect = "gives a VF no carrier"
	IgnoresVLAN     Defect = "reports a VLAN and does not apply it"
	IgnoresPin      Defect = "accepts MAC filters in spite of a pin"
	FailsVLAN       Defect = "answers a request for a VLAN with an I/O error"
	StaysBusy       Defect = "answers each request for a VLAN with EAGAIN"
	KeepsVLAN       Defect = "does not clear a VLAN"
)

// All returns the models. igb is first.
func All() []Card {
	return []Card{IGB(), MLX5(), MLX5Switchdev(), MLX5InfiniBand(), ICE(), I40E(), BNXT(), Ionic(), SFC()}
}

// Variants returns some of the models on other hosts.
func Variants() []Card { return []Card{OldBNXT(), MLX5WithRDMACore()} }

// IGB returns the Intel 82576, which QEMU emulates.
func IGB() Card {
	return Card{
		Name: "igb", PFDriver: "igb", VFDriver: "igbvf", Vendor: "0x8086", VFDeviceID: "0x10ca",
		Refuses: map[Setting]unix.Errno{
			QinQ:      unix.EPROTONOSUPPORT, // igb_ndo_set_vf_vlan
			MinRate:   unix.EINVAL,          // igb_ndo_set_vf_bw
			LinkState: unix.EOPNOTSUPP,      // igb_netdev_ops
		},
		MirrorsMAC:        true, // igb_set_vf_mac_addr
		PinRefusesFilters: true, // igb_set_vf_mac_filter
		ClearDropsFilter:  true, // igb_ndo_set_vf_mac, igbvf_open
		InitialSpoofCheck: true, // igb_vf_configure
		CreateTime:        50 * time.Millisecond, BindTime: 50 * time.Millisecond,
	}
}

// MLX5 returns an NVIDIA ConnectX Ethernet port in legacy mode. Its spoof check compares frames with the VF table even
// if the table has no address (esw_acl_ingress_lgcy_setup). It accepts every MAC filter (esw_add_uc_addr).
func MLX5() Card {
	return Card{
		Name: "mlx5", PFDriver: "mlx5_core", VFDriver: "mlx5_core", Vendor: "0x15b3", VFDeviceID: "0x101e",
		Refuses:     map[Setting]unix.Errno{QinQ: unix.EPROTONOSUPPORT}, // mlx5e_set_vf_vlan
		RDMAPrefix:  "mlx5_",
		GUIDFromMAC: true, // mlx5_esw_set_vport_mac_locked
		CreateTime:  500 * time.Millisecond, BindTime: time.Second,
	}
}

// MLX5WithRDMACore returns the same port on a host that has the udev rules of rdma-core.
func MLX5WithRDMACore() Card {
	c := MLX5()
	c.Name = "mlx5-rdma-core"
	c.UdevDelay = 1500 * time.Millisecond
	c.UdevNamesRDMA = true // rdma_rename
	return c
}

// MLX5Switchdev returns the same port after a change to switchdev mode. The VF table then shows every link as disabled
// (esw_offloads_enable), and a VF has a link while its representor is up (mlx5e_rep_open).
func MLX5Switchdev() Card {
	c := MLX5()
	c.Name = "mlx5-switchdev"
	c.Switchdev = true
	c.Refuses[VLAN] = unix.EOPNOTSUPP       // mlx5_eswitch_set_vport_vlan
	c.Refuses[Trust] = unix.EOPNOTSUPP      // mlx5_eswitch_set_vport_trust
	c.Refuses[SpoofCheck] = unix.EOPNOTSUPP // mlx5_eswitch_set_vport_spoofchk
	c.Refuses[LinkState] = unix.EOPNOTSUPP  // mlx5_eswitch_set_vport_state
	return c
}

// MLX5InfiniBand returns a ConnectX InfiniBand port whose VFs have GUIDs. Each entry of its VF table shows the PF's own
// address (ipoib_get_vf_config). Moving an RDMA device recreates its interface (rdma_dev_change_netns).
func MLX5InfiniBand() Card {
	c := MLX5()
	c.Name = "mlx5-ib"
	c.InfiniBand = true
	c.GUIDFromMAC = false
	for _, s := range []Setting{VLAN, Priority, QinQ, MAC, Trust, SpoofCheck, MinRate, MaxRate} {
		c.Refuses[s] = unix.EOPNOTSUPP // ipoib_netdev_ops_pf
	}
	return c
}

// iavfMACStall is the timeout of iavf_set_mac, which always expires since Linux 6.15.
const iavfMACStall = 2500 * time.Millisecond

// ICE returns an Intel E810 whose firmware has double VLAN mode.
func ICE() Card {
	return Card{
		Name: "ice", PFDriver: "ice", VFDriver: "iavf", Vendor: "0x8086", VFDeviceID: "0x1889",
		MirrorsMAC:        true,                                 // ice_vfhw_mac_add
		PinRefusesFilters: true,                                 // ice_can_vf_change_mac
		IgnoresSameMAC:    true,                                 // __ice_set_vf_mac
		InitialSpoofCheck: true,                                 // ice_initialize_vf_entry
		ResetTime:         time.Second, ResetError: unix.EINVAL, // ice_check_vf_ready_for_cfg
		Restarts: []Setting{VLAN, Trust, MAC}, RestartTime: 700 * time.Millisecond, // ice_reset_vf, iavf_open
		MACStall:      iavfMACStall, // iavf_set_mac
		QueuesRestart: true,         // iavf_set_ringparam, iavf_set_channels
		CreateTime:    100 * time.Millisecond, BindTime: 300 * time.Millisecond,
	}
}

// I40E returns an Intel X710.
func I40E() Card {
	return Card{
		Name: "i40e", PFDriver: "i40e", VFDriver: "iavf", Vendor: "0x8086", VFDeviceID: "0x154c",
		Refuses: map[Setting]unix.Errno{
			QinQ:    unix.EPROTONOSUPPORT, // i40e_ndo_set_vf_port_vlan
			MinRate: unix.EINVAL,          // i40e_ndo_set_vf_bw
		},
		MirrorsMAC:        true,                                            // i40e_update_vf_mac_addr
		PinRefusesFilters: true,                                            // i40e_check_vf_permission
		ForgetsMAC:        true,                                            // i40e_vc_del_mac_addr_msg
		InitialSpoofCheck: true,                                            // i40e_alloc_vfs
		ResetTime:         400 * time.Millisecond, ResetError: unix.EINVAL, // i40e_validate_vf
		Restarts: []Setting{VLAN, Trust, MAC}, RestartTime: 700 * time.Millisecond, // i40e_vc_reset_vf, iavf_open
		TrustRestartTime: 10 * time.Second, // i40e_ndo_set_vf_trust, as reported with a patch for iavf_set_mac
		MACStall:         iavfMACStall,     // iavf_set_mac
		QueuesRestart:    true,             // iavf_set_ringparam, iavf_set_channels
		CreateTime:       350 * time.Millisecond, BindTime: 300 * time.Millisecond,
	}
}

// BNXT returns a Broadcom NetXtreme-E whose firmware has 802.1ad for VFs. Older kernels refuse a priority.
func BNXT() Card {
	return Card{
		Name: "bnxt", PFDriver: "bnxt_en", VFDriver: "bnxt_en", Vendor: "0x14e4", VFDeviceID: "0x1806",
		HidesVLANProtocol: true,       // bnxt_get_vf_config, bnxt_set_vf_vlan
		HidesRSSWhileDown: true,       // bnxt_get_rxfh
		RSSKey:            KeyPerBind, // bnxt_init_vnics
		MirrorsMAC:        true,       // bnxt_vf_configure_mac
		PinRefusesFilters: true,       // bnxt_vf_validate_set_mac
		RDMAPrefix:        "bnxt_re",
		CreateTime:        100 * time.Millisecond, BindTime: 200 * time.Millisecond,
	}
}

// OldBNXT returns the same card on a kernel before 6.9, and with firmware that lacks 802.1ad.
func OldBNXT() Card {
	c := BNXT()
	c.Name = "bnxt-6.8"
	c.Refuses = map[Setting]unix.Errno{QinQ: unix.EPROTONOSUPPORT} // bnxt_set_vf_vlan
	c.RSSKey = KeyPerOpen                                          // bnxt_init_vnics, bnxt_set_rxfh
	return c
}

// Ionic returns an AMD Pensando card. Its spoof check is in the firmware, and the model assumes the same rule as mlx5's.
func Ionic() Card {
	return Card{
		Name: "ionic", PFDriver: "ionic", VFDriver: "ionic", Vendor: "0x1dd8", VFDeviceID: "0x1003",
		Refuses: map[Setting]unix.Errno{
			Priority: unix.EINVAL,          // ionic_set_vf_vlan
			QinQ:     unix.EPROTONOSUPPORT, // ionic_set_vf_vlan
			MinRate:  unix.EINVAL,          // ionic_set_vf_rate
		},
		ResetError: unix.EBUSY, // ionic_get_vf_config, during a firmware reset
		CreateTime: 100 * time.Millisecond, BindTime: 200 * time.Millisecond,
	}
}

// SFC returns a Solarflare EF10 card.
func SFC() Card {
	return Card{
		Name: "sfc", PFDriver: "sfc", VFDriver: "sfc", Vendor: "0x1924", VFDeviceID: "0x1b03",
		Refuses: map[Setting]unix.Errno{
			Priority: unix.EINVAL,          // efx_ef10_sriov_set_vf_vlan
			QinQ:     unix.EPROTONOSUPPORT, // efx_sriov_set_vf_vlan
			// efx_netdev_ops
			Trust: unix.EOPNOTSUPP, MinRate: unix.EOPNOTSUPP, MaxRate: unix.EOPNOTSUPP,
		},
		Unreported: []Setting{Trust, SpoofCheck}, // efx_ef10_sriov_get_vf_config
		InitialMAC: true,                         // efx_ef10_sriov_alloc_vf_vswitching
		CreateTime: 100 * time.Millisecond, BindTime: 200 * time.Millisecond,
	}
}
