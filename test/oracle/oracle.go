// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package oracle tests that a migrated pod gets what the real CNI plugins would give it.
//
// A seed determines a pod's NetworkAttachmentDefinitions and annotation. The plugins attach them to one network
// namespace, through libcni and a model of Multus. The converter, the webhook, the device managers and package links
// attach them to another. The test then compares what the kernel reports. A veth stands for a physical NIC.
// sriov, bond, InfiniBand, dhcp and whereabouts are not compared.
package oracle

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// BuildPlugins builds the plugins that the lab pins, and amd-host-device, into a directory with an absolute path.
func BuildPlugins(ctx context.Context, repository, dir, arch string) error {
	var standard []string
	for _, name := range []string{
		"main/macvlan", "main/ipvlan", "main/vlan", "main/bridge", "main/host-device", "ipam/static", "ipam/host-local",
		"meta/tuning", "meta/sbr", "meta/vrf",
	} {
		standard = append(standard, "github.com/containernetworking/plugins/plugins/"+name)
	}
	for module, packages := range map[string][]string{".": {"./cmd/amd-host-device"},
		"test/lab/components/cni": standard} {
		build := exec.CommandContext(ctx, "go",
			append([]string{"build", "-ldflags=-s -w", "-o", dir + "/"}, packages...)...)
		build.Dir = filepath.Join(repository, module)
		build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOARCH="+arch)
		if out, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("build the CNI plugins: %w\n%s", err, out)
		}
	}
	return nil
}
