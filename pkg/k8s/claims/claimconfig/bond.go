// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// The modes of a bond.
const (
	// BondActiveBackup uses one member at a time.
	BondActiveBackup = "ActiveBackup"
	// BondBalanceXOR spreads flows over all members. The switch needs a static link aggregation group.
	BondBalanceXOR = "BalanceXOR"
	// Bond8023AD spreads flows over the members that LACP has negotiated. Only physical NICs can do that.
	Bond8023AD = "802.3ad"
)

// MaxBondMembers limits the devices of one bond.
const MaxBondMembers = 8

// Bond describes a bond in a pod.
type Bond struct {
	Mode string `json:"mode"`
	// AllowSamePF allows members on one physical port, although they fail together.
	AllowSamePF bool `json:"allowSamePF,omitempty"`
	// FixedMAC gives all members one MAC address, so that it stays at a failover. See [DeviceConfig.BondHasFixedMAC].
	FixedMAC bool `json:"fixedMAC,omitempty"`
}

// BondHasFixedMAC reports whether the device is a member of a bond whose members all have the same MAC address.
func (c DeviceConfig) BondHasFixedMAC() bool {
	return c.Bond != nil && (c.Bond.FixedMAC || c.MAC != "")
}

// BondName returns the name of the bond that the device is a member of, or "".
func (c DeviceConfig) BondName() string {
	if c.Bond == nil {
		return ""
	}
	return cmp.Or(c.PodIfName, "bond0")
}

// LinkName returns the name that the device's own interface gets in the pod, or "" if it keeps its name. The members of
// bond0 are bond0_0, bond0_1 and so on.
func (c DeviceConfig) LinkName() string {
	switch {
	case c.Bond != nil:
		return fmt.Sprintf("%s_%d", c.BondName(), c.BondMember)
	case c.Numbered != nil && c.Numbered.IfName != "":
		return c.Numbered.IfName
	case c.PodIfName == "" && c.Joined != nil && c.Driver == "" && !c.Userspace:
		return c.Joined.RailIfName
	}
	return c.PodIfName
}

// checkBond refuses a bond that is invalid or that conflicts with other parameters.
func (c DeviceConfig) checkBond() error {
	const maxName = 13 // leaves room for the members' suffix
	switch {
	case c.Bond == nil && c.BondMember != 0, c.BondMember < 0, c.BondMember >= MaxBondMembers:
		return fmt.Errorf("bondMember: %d is not the number of a member", c.BondMember)
	case c.Bond == nil:
		return nil
	case !slices.Contains([]string{BondActiveBackup, BondBalanceXOR, Bond8023AD}, c.Bond.Mode):
		return fmt.Errorf("bond: %w", errBondMode)
	case c.Bond.Mode != BondActiveBackup && !c.Bond.FixedMAC:
		return errors.New("bond: fixedMAC can be false only in the mode ActiveBackup")
	case c.Bond.AllowSamePF && c.BondHasFixedMAC():
		return errors.New("bond: members with one MAC address cannot share a PF; remove allowSamePF")
	case len(c.PodIfName) > maxName:
		return fmt.Errorf("podIfName: the name of a bond must have at most %d bytes", maxName)
	}
	for _, other := range []struct {
		name  string
		isSet bool
	}{{"driver", c.Driver != ""}, {"rdma", c.RDMA}, {"keepAddresses", c.KeepAddresses}} {
		if other.isSet {
			return fmt.Errorf("%s: cannot be combined with bond; remove one of them", other.name)
		}
	}
	return nil
}

var errBondMode = errors.New("mode must be ActiveBackup, BalanceXOR or 802.3ad")

func parseBond(raw json.RawMessage) (*Bond, error) {
	fields, err := parseObject(raw, "allowSamePF", "fixedMAC", "mode")
	if err != nil {
		return nil, err
	}
	var bond *Bond
	switch mode, _ := parseString(fields["mode"]); mode {
	case BondActiveBackup, "active-backup":
		bond = &Bond{Mode: BondActiveBackup}
	case BondBalanceXOR, "balance-xor":
		bond = &Bond{Mode: BondBalanceXOR, FixedMAC: true}
	case Bond8023AD, "LACP":
		bond = &Bond{Mode: Bond8023AD, FixedMAC: true}
	default:
		return nil, errBondMode
	}
	if fixed, ok := fields["fixedMAC"]; ok && json.Unmarshal(fixed, &bond.FixedMAC) != nil {
		return nil, errors.New("fixedMAC must be true or false")
	}
	if allow, ok := fields["allowSamePF"]; ok && json.Unmarshal(allow, &bond.AllowSamePF) != nil {
		return nil, errors.New("allowSamePF must be true or false")
	}
	return bond, nil
}
