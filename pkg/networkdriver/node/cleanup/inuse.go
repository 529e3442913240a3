// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cleanup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// checkNoAgent also finds Cilium's own network driver, which has the same name and no journal.
func (n *nodeCleanup) checkNoAgent() error {
	const fix = "uninstall or disable the driver first"
	for _, dir := range []string{n.JournalDir, n.JournalBackupDir} {
		if dir != "" && journal.IsLocked(dir) {
			return problem.Errorf("an agent runs on this node, and holds the lock in %s", dir).Fix(fix)
		}
	}
	for _, name := range n.DriverNames {
		if dra.IsServed(n.KubeletRootDir, name) {
			return problem.Errorf("a program on this node serves kubelet as the driver %s", name).Fix(fix)
		}
	}
	return nil
}

// checkNoPod names each device that a pod holds. A device without an interface, such as a VF on vfio-pci, counts as
// held while its pod has a process.
func (n *nodeCleanup) checkNoPod(ctx context.Context, rows []*tables.DRAAllocation) error {
	cgroups, err := readCgroups(n.Proc)
	if err != nil {
		return err
	}
	var errs []error
	for _, row := range rows {
		seen, err := n.host.Locate(ctx, "", row.PreparedDevice)
		if seen.Place == links.Elsewhere || hasPod(cgroups, row.PodUID) {
			err = problem.Errorf("pod %s still holds device %s", row.Pod(), row.DeviceName).Fix("delete the pod")
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// readCgroups returns the cgroups of all processes as one text.
func readCgroups(proc string) (string, error) {
	processes, err := os.ReadDir(proc)
	if err != nil {
		return "", fmt.Errorf("list the node's processes: %w", err)
	}
	var all strings.Builder
	for _, process := range processes {
		// The entry may be no process, or one that has exited by now.
		cgroup, _ := os.ReadFile(filepath.Join(proc, process.Name(), "cgroup"))
		all.Write(cgroup)
	}
	return all.String(), nil
}

// hasPod recognizes kubelet's name for a pod's cgroup. With the cgroup driver systemd, the UID has underscores.
func hasPod(cgroups string, pod kubetypes.UID) bool {
	name := "pod" + string(pod)
	return strings.Contains(cgroups, name) || strings.Contains(cgroups, strings.ReplaceAll(name, "-", "_"))
}
