// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"

	"github.com/cilium/networkdriver/test/lab/internal/image"
)

// KeepalivedImage is a container image with keepalived, dnsmasq and a shell. Nodes have it after [Lab.ImportKeepalived].
const KeepalivedImage = "networkdriver.test/keepalived:1"

// ImportKeepalived imports [KeepalivedImage] on all nodes. The first call builds it from Debian packages.
func (l *Lab) ImportKeepalived(ctx context.Context) error {
	return l.importPrograms(ctx, nil, programs{
		image: KeepalivedImage, short: "keepalived", packages: []string{"keepalived", "dnsmasq-base"},
		texts: map[string]string{
			"etc/passwd": "root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n", "etc/group": "dip:x:30:\n",
		},
		choose: func(root string) ([]string, map[string]string, error) {
			programs := []string{"usr/sbin/keepalived", "usr/sbin/dnsmasq"}
			libs, err := image.Libraries(root, programs...)
			return append(programs, libs...), map[string]string{}, err
		},
	})
}
