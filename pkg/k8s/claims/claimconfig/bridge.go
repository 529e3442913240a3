// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
)

// maxTrunkRanges keeps a device's record within the size that a claim's status allows.
const maxTrunkRanges = 128

// BridgePort holds the settings of a port of a Linux bridge. [DeviceConfig.VLAN] is the VLAN of its untagged frames.
type BridgePort struct {
	// Trunk lists the VLANs whose frames the pod sends and receives with their tags.
	Trunk []VLANRange `json:"trunk,omitempty"`
	// TaggedOnly drops the untagged frames of a trunk.
	TaggedOnly bool `json:"taggedOnly,omitempty"`
	// Isolated blocks the frames between this port and the bridge's other isolated ports.
	Isolated bool `json:"isolated,omitempty"`
	// SpoofCheck drops the pod's frames unless their source is the MAC address that the pod was given.
	SpoofCheck bool `json:"spoofCheck,omitempty"`
	// Hairpin lets the bridge send a frame back through the port from which it came.
	Hairpin bool `json:"hairpin,omitempty"`
}

// VLANRange is an inclusive range of VLAN IDs. Its JSON form is a number, or a string such as "20-30".
type VLANRange struct{ First, Last int }

var (
	vlanRange = regexp.MustCompile(`^"?([1-9][0-9]{0,3})(?:-([1-9][0-9]{0,3}))?"?$`)
	errTrunk  = fmt.Errorf("trunk must be a list of 1 to %d VLANs or ranges within 1-%d, such as [10, 20-30]",
		maxTrunkRanges, MaxVLAN)
)

// MarshalJSON implements [json.Marshaler].
func (r VLANRange) MarshalJSON() ([]byte, error) {
	if r.First == r.Last {
		return json.Marshal(r.First)
	}
	return fmt.Appendf(nil, `"%d-%d"`, r.First, r.Last), nil
}

// UnmarshalJSON implements [json.Unmarshaler]. It refuses an invalid range, so stored records need no other check.
func (r *VLANRange) UnmarshalJSON(raw []byte) error {
	match := vlanRange.FindStringSubmatch(string(raw))
	if match == nil {
		return errTrunk
	}
	r.First, _ = strconv.Atoi(match[1]) // the pattern admits only numbers
	r.Last, _ = strconv.Atoi(cmp.Or(match[2], match[1]))
	if r.First > r.Last || r.Last > MaxVLAN {
		return errTrunk
	}
	return nil
}

func parseBridgePort(raw json.RawMessage) (*BridgePort, error) {
	fields, err := parseObject(raw, "hairpin", "isolated", "spoofCheck", "taggedOnly", "trunk")
	if err != nil {
		return nil, err
	}
	port := &BridgePort{}
	if trunk, ok := fields["trunk"]; ok &&
		(json.Unmarshal(trunk, &port.Trunk) != nil || len(port.Trunk) == 0 || len(port.Trunk) > maxTrunkRanges) {
		return nil, errTrunk
	}
	if json.Unmarshal(raw, port) != nil {
		return nil, errors.New("hairpin, isolated, spoofCheck and taggedOnly must be true or false")
	}
	if port.TaggedOnly && port.Trunk == nil {
		return nil, errors.New("taggedOnly needs a trunk")
	}
	return port, nil
}
