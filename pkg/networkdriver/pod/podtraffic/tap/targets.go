// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tap

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"strings"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/drops"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// target is an interface in a pod.
type target struct {
	podInterface   podinterface.Interface
	pod, network   string
	podUID         kubetypes.UID
	netns, sandbox string
	tables         firewall.Tables
	// links are the interface's own, or the members of its bond.
	links []link
}

type link struct {
	device, name string
	index        int
}

func check(r traffic.Request) error {
	switch {
	case r.Pod == "" && r.Network == "":
		return errors.New("pod: set it or network")
	case r.SnapLength < 0 || r.SnapLength > traffic.MaxSnapLength:
		return fmt.Errorf("snapLength: %d is not in 0..%d", r.SnapLength, traffic.MaxSnapLength)
	case r.Duration < 0:
		return fmt.Errorf("duration: %s is negative", r.Duration)
	}
	return nil
}

// choose returns the interfaces that the request selects, and why it leaves out each that cannot be captured.
func choose(r traffic.Request, rows []*tables.DRAAllocation) (targets []target, warnings []string, _ error) {
	if err := check(r); err != nil {
		return nil, nil, err
	}
	matches := func(wanted, actual string) bool { return wanted == "" || wanted == actual }
	var names []string
	for _, i := range podinterface.Of(rows) {
		row := i.Stored()
		if !matches(r.Pod, string(row.PodUID)) || !matches(r.Network, row.Config.Network) || !matches(r.Namespace, row.ClaimNamespace) {
			continue
		}
		names = append(names, i.Name())
		t := target{
			podInterface: i, pod: row.Pod(), podUID: row.PodUID, network: row.Config.Network, tables: drops.TablesOf(i),
		}
		for _, m := range i.Present() {
			l := link{m.DeviceName, m.Attachment.IfName, m.Attachment.DeviceIndex()}
			if i.IsBond() {
				l.name = m.Config.LinkName()
			}
			if matches(r.Interface, i.Name()) || r.Interface == l.name {
				t.links = append(t.links, l)
				t.netns = m.Attachment.NetNS
				t.sandbox = m.Attachment.SandboxID
			}
		}
		if len(t.links) > 0 {
			targets = append(targets, t)
		} else if matches(r.Interface, i.Name()) {
			warnings = append(warnings, obstacle(row))
		}
	}
	switch {
	case len(targets) > 0:
		slices.SortFunc(targets, func(a, b target) int {
			return cmp.Or(cmp.Compare(a.pod, b.pod), cmp.Compare(a.links[0].name, b.links[0].name))
		})
		return targets, warnings, nil
	case len(warnings) > 0:
		return nil, nil, errors.New(problem.Join(warnings))
	case len(names) > 0:
		return nil, nil, problem.Errorf("the driver has given the pod no interface %q", r.Interface).
			Fix("choose one of %s", strings.Join(names, ", "))
	}
	return nil, nil, problem.Errorf("the node's agent has no device for that pod or network").
		Fix("find the cause with kubectl ndev pod")
}

// obstacle says why a device has no link in its pod's network namespace.
func obstacle(row *tables.DRAAllocation) string {
	device := fmt.Sprintf("device %s of pod %s cannot be captured", row.DeviceName, row.Pod())
	switch {
	case row.Config.Driver != "" || row.PreparedDevice.Link().IsZero():
		return problem.Sprintf("%s, because with vfio-pci its frames never pass the node's kernel", device).
			Fix("capture in the application, as with dpdk-dumpcap, or on the switch")
	case row.Attachment != nil && row.Attachment.Moved:
		return problem.Sprintf("%s, because the pod has moved it into another network namespace", device).
			Fix("capture in that namespace")
	case row.Attachment == nil && !row.State.Releasing() && (row.Config.UsesDHCP() || row.Config.SLAAC() != nil):
		w := traffic.Wait{
			ForLease: row.Config.UsesDHCP(), IsHardware: devicekind.Of(row.Manager).IsHardware, VLAN: row.Config.VLAN(),
		}
		return problem.Sprintf("%s, because it waits outside the pod for an address; %s", device, w.Sent()).
			Fix("%s", w.Where())
	}
	return problem.Sprintf("%s, because the driver has not brought it into the pod", device).
		Fix("find the cause with kubectl ndev pod")
}

// isPresent reports whether the sandbox still has one of the links. The rows are those of its pod.
func (t target) isPresent(rows iter.Seq2[*tables.DRAAllocation, uint64]) bool {
	for row := range rows {
		a := row.Attachment
		isCaptured := func(l link) bool { return l.device == row.DeviceName && l.index == a.DeviceIndex() }
		if row.InService() && a.SandboxID == t.sandbox && slices.ContainsFunc(t.links, isCaptured) {
			_, err := os.Stat(t.netns)
			return err == nil
		}
	}
	return false
}
