// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"path/filepath"
)

// Promtool returns the path of Debian's promtool. Its package is only unpacked, so that Prometheus does not become a
// service of the machine.
func (l *Lab) Promtool(ctx context.Context) (string, error) {
	packages, err := l.hostPackages()
	if err != nil {
		return "", err
	}
	root, err := packages.tree(ctx, "promtool", packages.archive.Release, "prometheus")
	return filepath.Join(root, "usr/bin/promtool"), err
}
