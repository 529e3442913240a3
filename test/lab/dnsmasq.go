// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"

	"github.com/cilium/networkdriver/test/lab/internal/image"
)

// DnsmasqImage is a container image with dnsmasq and a shell. Nodes have it after [Lab.ImportDnsmasq].
const DnsmasqImage = "networkdriver.test/dnsmasq:1"

// ImportDnsmasq imports [DnsmasqImage] on the nodes, or on all. The first call builds it from Debian packages.
func (l *Lab) ImportDnsmasq(ctx context.Context, nodes ...*Node) error {
	return l.importPrograms(ctx, nodes, programs{
		image: DnsmasqImage, short: "dnsmasq", packages: []string{"dnsmasq-base"},
		suite: "trixie", // Before version 2.91, dnsmasq serves DHCP only with NET_ADMIN.
		texts: map[string]string{"etc/passwd": "nobody:x:65534:65534::/:/bin/false\n", "etc/group": "dip:x:30:\n"},
		choose: func(root string) ([]string, map[string]string, error) {
			const program = "usr/sbin/dnsmasq"
			libs, err := image.Libraries(root, program)
			return append(libs, program), map[string]string{}, err
		},
	})
}
