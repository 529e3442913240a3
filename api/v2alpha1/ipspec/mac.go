// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipspec

import (
	"fmt"
	"net"
	"slices"
	"strings"
)

// CanonicalMAC returns any spelling of a unicast Ethernet address in lower-case colon notation.
func CanonicalMAC(text string) (string, error) {
	groups := strings.Split(text, ":")
	for i, group := range groups {
		if len(group) == 1 {
			groups[i] = "0" + group
		}
	}
	mac, err := net.ParseMAC(strings.Join(groups, ":"))
	switch {
	case err != nil || len(mac) != 6:
		return "", fmt.Errorf("%.64q is not a MAC address such as 02:00:5e:10:00:01", text)
	case mac[0]&1 != 0:
		return "", fmt.Errorf("%s is a multicast address; the first byte must be even, such as 02", text)
	case slices.Max(mac) == 0:
		return "", fmt.Errorf("%s is all zero; choose another address or leave the field out", text)
	}
	return mac.String(), nil
}
