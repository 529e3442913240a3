// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"

	"github.com/cilium/networkdriver/test/lab/internal/image"
)

// MDNSImage is a container image with avahi-daemon, drill and a shell. Nodes have it after [Lab.ImportMDNS].
const MDNSImage = "networkdriver.test/mdns:1"

// ImportMDNS imports [MDNSImage] on the nodes, or on all. The first call builds it from Debian packages.
func (l *Lab) ImportMDNS(ctx context.Context, nodes ...*Node) error {
	return l.importPrograms(ctx, nodes, programs{
		image: MDNSImage, short: "mdns", packages: []string{"avahi-daemon", "ldnsutils"}, choose: mdnsFiles,
		// The package's installation script would add this user.
		texts: map[string]string{"etc/passwd": "avahi:x:100:100::/:/bin/false\n", "etc/group": "avahi:x:100:\n"},
	})
}

func mdnsFiles(root string) (files []string, links map[string]string, err error) {
	programs := []string{"usr/sbin/avahi-daemon", "usr/bin/drill"}
	libs, err := image.Libraries(root, programs...)
	return append(programs, libs...), map[string]string{}, err
}
