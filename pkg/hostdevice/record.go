// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/containernetworking/cni/pkg/utils"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/linkconfig"
)

const (
	recordVersion = 1
	recordSuffix  = ".json"
	// maxRecordSize limits a record's size. Even a NIC with hundreds of addresses needs much less.
	maxRecordSize = 4 << 20
	// abandonedAfter is the age after which a temporary file can no longer belong to a running writer.
	abandonedAfter = time.Hour
	bootIDPath     = "/proc/sys/kernel/random/boot_id"
)

// record is the persistent state of an attachment. It exists from before the NIC moves until the NIC is back on the
// host.
type record struct {
	Version     int    `json:"version"`
	Network     string `json:"network"`
	ContainerID string `json:"containerID"`
	IfName      string `json:"ifName"`
	// BootID identifies the boot in which the record was created. After a reboot, no NIC is in a pod.
	BootID string `json:"bootID"`
	// Recorded is when the state was read, in seconds since boot.
	Recorded int64 `json:"recorded"`
	// NetNS is the path of the pod's namespace, and NetNSID identifies the namespace that the path referred to.
	NetNS   string          `json:"netns"`
	NetNSID netnamespace.ID `json:"netnsID"`
	NIC     nic.Identity    `json:"nic"`
	// PodIndex is the interface index of a virtual NIC in the pod. The pod can change every other property that
	// identifies such a NIC. It is zero if unknown, because earlier versions did not record it.
	PodIndex int       `json:"podIndex,omitempty"`
	State    hostState `json:"state"`
	// Config is the NIC's configuration on the host. It is nil in a reconstructed record, and in those of earlier
	// versions, which restore only the addresses in State.
	Config *linkconfig.Config `json:"config,omitempty"`
	// Settings are the NIC's ethtool(8) settings. Earlier versions did not record them.
	Settings nic.Settings `json:"settings,omitzero"`
	// Routes are the policy routes that were requested.
	Routes []recordedRoute `json:"routes,omitempty"`
	// Rebind is set if the NIC's interface must be recreated before it is restored.
	Rebind *rebind `json:"renewal,omitempty"`
	// Refusals counts the releases that found the NIC on the host but could not restore it.
	Refusals int `json:"refusals,omitempty"`
}

// hostState is the state of a NIC on the host, which a release restores.
type hostState struct {
	nic.State
	// Addresses are in the kernel's order, in which the first IPv4 address of a subnet is its primary address.
	Addresses []nic.Address `json:"addresses,omitempty"`
}

// readState reads a NIC's current state.
func readState(in *nic.Place, link netlink.Link) (hostState, error) {
	addrs, err := in.Addresses(link.Attrs().Index)
	return hostState{State: nic.Read(link), Addresses: addrs}, err
}

// validate rejects values that the kernel could not have reported or that a record cannot store.
func (st hostState) validate() error {
	if st.Name == "" {
		return errors.New("name: must not be empty")
	}
	if err := st.State.Validate(); err != nil {
		return err
	}
	for _, a := range st.Addresses {
		if err := a.Validate(); err != nil {
			return err
		}
	}
	return nil
}

// recordedRoute is a route for traffic from an address.
type recordedRoute struct {
	From netip.Addr   `json:"from"`
	Dst  netip.Prefix `json:"dst"`
	Via  netip.Addr   `json:"via"`
}

// attachment identifies an attachment. The runtime attaches each interface of a container only once.
type attachment struct{ containerID, ifName string }

// file returns the file name of the attachment's record. The CNI specification does not allow @ in a container ID.
func (a attachment) file() string { return a.containerID + "@" + a.ifName + recordSuffix }

func (r *record) attachment() attachment { return attachment{r.ContainerID, r.IfName} }

// config returns the configuration to restore.
func (r *record) config() *linkconfig.Config {
	if r.Config != nil {
		return r.Config
	}
	return linkconfig.FromAddressing(nic.Addressing{Addresses: r.State.Addresses, Read: r.Recorded}, nil)
}

// decodeRecord decodes and validates a record, which may be truncated or written by somebody else.
func decodeRecord(data []byte) (*record, error) {
	var stored struct {
		record
		// Releases up to 0.13.0 have set VFPermMAC for a VF, and repeated it in NIC, although it is no part of a VF's
		// identity.
		VFPermMAC string `json:"vfPermanentMAC"`
	}
	if err := json.Unmarshal(data, &stored); err != nil {
		return nil, err
	}
	r := stored.record
	if r.Version != recordVersion {
		return nil, fmt.Errorf("the version is %d, expected %d", r.Version, recordVersion)
	}
	if err := utils.ValidateContainerID(r.ContainerID); err != nil {
		return nil, err
	}
	if err := utils.ValidateInterfaceName(r.IfName); err != nil {
		return nil, err
	}
	if r.NIC.Name == "" || r.BootID == "" {
		return nil, errors.New("the NIC's name or the boot ID is missing")
	}
	if err := r.State.validate(); err != nil {
		return nil, fmt.Errorf("state of the NIC: %w", err)
	}
	if err := r.Settings.Validate(); err != nil {
		return nil, fmt.Errorf("settings of the NIC: %w", err)
	}
	if r.Rebind != nil && !rebindable(r.NIC) {
		return nil, errors.New("the record requests a driver rebind, but the NIC is not a PCI or virtio device")
	}
	if stored.VFPermMAC != "" {
		r.NIC.PermMAC = ""
	}
	if r.State.Alias == nil {
		// Earlier versions omitted an empty alias.
		r.State.Alias = new(string)
	}
	return &r, nil
}

// bootID returns the kernel's ID of the current boot.
func bootID() (string, error) {
	data, err := os.ReadFile(bootIDPath)
	if err != nil {
		return "", fmt.Errorf("read the boot ID: %w", err)
	}
	return strings.TrimSpace(string(data)), nil
}
