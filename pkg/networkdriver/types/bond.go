// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
)

// BondActiveBackup is the only bond mode. The other modes give all members one MAC address, which a VF's spoof check
// does not allow.
const BondActiveBackup = "ActiveBackup"

// MaxBondMembers limits the devices of one bond.
const MaxBondMembers = 8

// Bond describes a bond in a pod.
type Bond struct {
	Mode string `json:"mode"`
	// AllowSamePF allows members on one physical port, although they fail together.
	AllowSamePF bool `json:"allowSamePF,omitempty"`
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
	case c.Bond.Mode != BondActiveBackup:
		return fmt.Errorf("bond: %w", errBondMode)
	case len(c.PodIfName) > maxName:
		return fmt.Errorf("podIfName: the name of a bond must have at most %d bytes", maxName)
	}
	for _, other := range []struct {
		name  string
		isSet bool
	}{{"mac", c.MAC != ""}, {"driver", c.Driver != ""}, {"rdma", c.RDMA}, {"keepAddresses", c.KeepAddresses}} {
		if other.isSet {
			return fmt.Errorf("%s: cannot be combined with bond; remove one of them", other.name)
		}
	}
	return nil
}

var errBondMode = errors.New("mode must be " + BondActiveBackup)

func parseBond(raw json.RawMessage) (*Bond, error) {
	if !bytes.HasPrefix(raw, []byte("{")) {
		return nil, errors.New("must be an object such as {mode: ActiveBackup}")
	}
	fields, err := parseObject(raw, "allowSamePF", "mode")
	if err != nil {
		return nil, err
	}
	// The second spelling is the kernel's.
	if mode, _ := parseString(fields["mode"]); mode != BondActiveBackup && mode != "active-backup" {
		return nil, errBondMode
	}
	bond := &Bond{Mode: BondActiveBackup}
	if allow, ok := fields["allowSamePF"]; ok && json.Unmarshal(allow, &bond.AllowSamePF) != nil {
		return nil, errors.New("allowSamePF must be true or false")
	}
	return bond, nil
}
