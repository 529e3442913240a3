// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"

	"github.com/cilium/networkdriver/test/lab/internal/image"
)

// PTPImage is a container image with ptp4l, phc_ctl, ethtool, perl and a shell. Nodes have it after [Lab.ImportPTP].
const PTPImage = "networkdriver.test/ptp:1"

// ImportPTP imports [PTPImage] on the nodes, or on all. The first call builds it from Debian packages.
func (l *Lab) ImportPTP(ctx context.Context, nodes ...*Node) error {
	packages := []string{"linuxptp", "ethtool", "perl-base"}
	return l.importPrograms(ctx, nodes, programs{image: PTPImage, short: "ptp", packages: packages, choose: ptpFiles})
}

func ptpFiles(root string) (files []string, links map[string]string, err error) {
	files = []string{"usr/sbin/ptp4l", "usr/sbin/phc_ctl", "usr/sbin/ethtool", "usr/bin/perl"}
	libs, err := image.Libraries(root, files...)
	return append(files, libs...), map[string]string{}, err
}
