// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"go4.org/netipx"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/kernel/mounts"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/problem"
)

// mountsInterval is how often the agent checks whether the foreign mounts are gone.
const mountsInterval = 10 * time.Second

// ForeignMounts finds the mounts of other programs that the agent's container keeps alive.
type ForeignMounts struct {
	// The paths are the flags of the same names.
	KubeletRootDir, NRISocketPath, CDISpecDir, GateHookPath, JournalDir, JournalBackupDir string
	// Problem describes the mounts, or is "".
	Problem concurrency.Watchable[string]
}

// Report reports the foreign mounts. The container got them when it started, so Report returns once the last of them is
// gone. It unmounts none, because the last unmount writes to a disk that another node may be using by then.
func (m *ForeignMounts) Report(ctx context.Context, log *slog.Logger, events *Events) error {
	for {
		table, err := mounts.Read()
		if err != nil {
			return err
		}
		message := m.describe(table)
		if previous, _ := m.Problem.Get(); message != previous {
			m.Problem.Set(message)
			if message != "" {
				log.Warn("The agent keeps a mount of another program alive", "reason", message)
				events.WarnNode(ReasonForeignMount, message)
			}
		}
		if message == "" || !concurrency.Sleep(ctx, mountsInterval) {
			return nil
		}
	}
}

// describe returns the problem of the first volume that has mounts of other programs, or "".
func (m *ForeignMounts) describe(table mounts.Table) string {
	narrow := "mount only " + dra.PluginDir(m.KubeletRootDir, v2alpha1.DefaultDriverName) +
		" among kubelet's plugins, as the chart does for each name in the Helm value driverNames"
	volumes := []struct{ dir, fix string }{
		{m.KubeletRootDir, narrow},
		{filepath.Join(m.KubeletRootDir, "plugins"), narrow},
		{filepath.Dir(m.NRISocketPath),
			"give the runtime's NRI socket a directory of its own, and set the Helm value agent.nriSocketPath"},
		{m.CDISpecDir, "set the Helm value agent.cdiSpecDir to a directory that has only CDI spec files"},
		{filepath.Dir(m.GateHookPath), "set the Helm value agent.gateHook.hostDir to a directory of its own"},
	}
	own := []string{
		filepath.Join(m.KubeletRootDir, "plugins_registry"), filepath.Dir(m.JournalDir), m.JournalDir, m.JournalBackupDir,
	}
	for _, v := range volumes {
		own = append(own, v.dir)
	}
	for _, v := range volumes {
		if held := table.Held(v.dir, own); len(held) > 0 {
			return problem.Sprintf("the agent's container keeps the mount %s in use even if the node unmounts it, "+
				"so a volume can lose its last writes", SomeOf(held[0], len(held))).
				Fix("if the node has unmounted it, first stop that volume's pod wherever it runs, because the agent's "+
					"restart writes to it; then %s; inside Cilium, the values are below networkDriver", v.fix)
		}
	}
	return ""
}

// SomeOf names the first of count things, and adds how many more there are.
func SomeOf(first string, count int) string {
	if count == 1 {
		return first
	}
	return fmt.Sprintf("%s and %d more", first, count-1)
}

// CheckClusterCIDRs describes the API servers that --cluster-cidrs omits, or returns "". Cilium's socket load balancer
// replaces a ClusterIP before routing, so it is the backend's address that must stay on eth0.
func CheckClusterCIDRs(ctx context.Context, log *slog.Logger, api kubernetes.Interface, cidrs *netipx.IPSet) string {
	if cidrs == nil {
		return ""
	}
	endpoints := api.DiscoveryV1().EndpointSlices(metav1.NamespaceDefault)
	for delays := concurrency.NewBackoff(time.Second, time.Minute); delays.Wait(ctx) == nil; {
		slice, err := endpoints.Get(ctx, "kubernetes", metav1.GetOptions{})
		if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
			log.Info("Cannot compare --cluster-cidrs with the API servers' addresses", "error", err)
			return ""
		}
		if err != nil {
			continue
		}
		outside := endpointsOutside(cidrs, slice)
		if len(outside) == 0 {
			return ""
		}
		return problem.Sprintf("with Cilium's socket load balancer, a pod with a preferred route cannot reach the API "+
			"server through eth0").Fix("add %s to the Helm value clusterCIDRs", strings.Join(outside, ", "))
	}
	return ""
}

// Recheck calls check at the interval until ctx ends, and reports each result that differs from the one before.
func Recheck(ctx context.Context, interval time.Duration, check func() string, report func(message string)) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for last := ""; ctx.Err() == nil; {
		if message := check(); message != last && ctx.Err() == nil {
			last = message
			report(message)
		}
		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
	}
}

func endpointsOutside(cidrs *netipx.IPSet, slice *discoveryv1.EndpointSlice) (prefixes []string) {
	for _, endpoint := range slice.Endpoints {
		for _, text := range endpoint.Addresses {
			if addr, err := netip.ParseAddr(text); err == nil && !cidrs.Contains(addr) {
				prefixes = append(prefixes, netip.PrefixFrom(addr, addr.BitLen()).String())
			}
		}
	}
	return prefixes
}
