// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"cmp"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// hostname returns the name to send for the row's pod, or "" if its network sends none.
func (c *Client) hostname(row *tables.DRAAllocation) string {
	if !row.Config.Joined.DHCP.SendHostname {
		return ""
	}
	var name string
	if c.Hostnames != nil {
		name = c.Hostnames(row.PodUID)
	}
	if held := row.Config.Lease(); held != nil {
		name = cmp.Or(name, held.Hostname)
	}
	name = cmp.Or(name, row.PodName)
	// A pod's name can be longer than a DNS label. Kubelet shortens it in the same way.
	return strings.TrimRight(name[:min(len(name), validation.DNS1123LabelMaxLength)], "-.")
}
