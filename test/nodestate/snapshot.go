// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestate

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// Snapshot is the state of the driver, kubelet and the runtime on a node at a time when no operation is in progress.
type Snapshot struct {
	Network Network
	// Drivers are the drivers of the VFs, by PCI address.
	Drivers map[string]string
	// Namespaces counts the named network namespaces. Containers counts the containers and sandboxes that have a process.
	// It is read from cgroups, because containerd can leave a bundle directory behind when a shim times out.
	Namespaces, Containers int
	// Files lists the files in the driver's directories, kubelet's plugin directories and the CDI directory. It also
	// has the checksums of journal entries and CDI specs.
	Files []string
	// Prepared are the claims in kubelet's checkpoint.
	Prepared []string
	// Slices holds the devices that the node publishes, by pool.
	Slices map[string][]resourceapi.Device
	// Claims holds the driver's device entries in each claim's status, by claim.
	Claims map[string][]Entry
	// Rows holds the agent's table of prepared devices, and Journal its table of journal entries.
	Rows, Journal []Row
}

// Entry is the status of one device in a claim.
type Entry struct {
	Device, Data, NetworkData string
	Conditions                map[string]string
}

// Row describes one device in a table of the agent.
type Row struct {
	Device, Claim, Pod string
	// Sandbox is the sandbox that the device is attached to, if any. Error is the device's error or quarantine reason.
	Sandbox, Error string
	Releasing      bool
}

// script prints five sections, separated by lines of "==".
const script = showLinks + `; echo; echo ==
set --; for vf in /sys/class/net/*/device/virtfn*; do [ -e "$vf" ] && set -- "$@" "$vf" "$vf/driver"; done; [ $# = 0 ] || readlink -f "$@"; echo ==
ls /run/netns 2>/dev/null | wc -l
grep -sl 'populated 1' /sys/fs/cgroup/kubepods/pod*/*/cgroup.events /sys/fs/cgroup/kubepods/*/pod*/*/cgroup.events | wc -l; echo ==
find /run/cilium /run/cdi /var/lib/kubelet/plugins /var/lib/kubelet/plugins_registry ! -type d ! -path '*/crashpoints/*' -printf '%y %m %p\n' 2>/dev/null
sha256sum /run/cilium/networkdriver/*.json /run/cdi/*.json 2>/dev/null; echo ==
cat /var/lib/kubelet/dra_manager_state 2>/dev/null; true`

// sectionEnd also ends an empty section, such as that of the VFs on a node without any.
var sectionEnd = regexp.MustCompile(`(?m)\n?^==$\n?`)

var checkpointed = regexp.MustCompile(`ClaimUID\\*":\\*"([0-9a-f-]+)`)

// Reader reads snapshots of a node.
type Reader struct {
	Client kubernetes.Interface
	Node   *lab.Node
	// Driver is the driver's name.
	Driver string
	// Socket returns the path of the agent's socket on the node. The Reader gets the agent's tables through it.
	Socket func(context.Context) (string, error)
}

// Read takes a snapshot of the node. The agent must be running.
func (r *Reader) Read(ctx context.Context) (Snapshot, error) {
	s, err := readNode(ctx, r.Node)
	if err != nil {
		return Snapshot{}, err
	}
	s.Slices, err = r.Slices(ctx)
	if err != nil {
		return Snapshot{}, err
	}
	s.Claims, err = r.claims(ctx)
	if err != nil {
		return Snapshot{}, err
	}
	s.Rows, err = r.Table(ctx, "networkdriver-dra-allocations")
	if err != nil {
		return Snapshot{}, err
	}
	s.Journal, err = r.Table(ctx, "networkdriver-journal")
	if err != nil {
		return Snapshot{}, err
	}
	return s, nil
}

func readNode(ctx context.Context, n *lab.Node) (Snapshot, error) {
	out, err := n.Run(ctx, script)
	if err != nil {
		return Snapshot{}, err
	}
	parts := sectionEnd.Split(out, -1)
	if len(parts) != 5 {
		return Snapshot{}, fmt.Errorf("node %s: the snapshot script printed %d sections instead of 5: %q", n.Name(),
			len(parts), out)
	}
	s := Snapshot{Drivers: map[string]string{}}
	s.Network, err = parseLinks([]byte(parts[0]))
	if err != nil {
		return Snapshot{}, err
	}
	vf := ""
	for _, path := range strings.Fields(parts[1]) {
		if base := path[strings.LastIndex(path, "/")+1:]; strings.Contains(path, "/drivers/") {
			s.Drivers[vf] = base
		} else {
			vf = base
			s.Drivers[vf] = ""
		}
	}
	if _, err := fmt.Sscan(parts[2], &s.Namespaces, &s.Containers); err != nil {
		return Snapshot{}, fmt.Errorf("node %s: counts %q: %w", n.Name(), parts[2], err)
	}
	s.Files = strings.Split(parts[3], "\n")
	slices.Sort(s.Files)
	for _, match := range checkpointed.FindAllStringSubmatch(parts[4], -1) {
		s.Prepared = append(s.Prepared, match[1])
	}
	slices.Sort(s.Prepared)
	s.Prepared = slices.Compact(s.Prepared)
	return s, nil
}

// ReadLeftovers lists what only the driver puts on a node: each path with its name, and kubelet's prepared claims. It
// needs no agent.
func ReadLeftovers(ctx context.Context, n *lab.Node) ([]string, error) {
	out, err := n.Run(ctx, `find /run/cilium* /run/cdi /run/udev/rules.d /run/systemd/network /opt /sys/fs/bpf \
  /var/lib/kubelet/plugins /var/lib/kubelet/plugins_registry 2>/dev/null | grep -E 'network-?driver' || true`)
	if err != nil {
		return nil, err
	}
	s, err := readNode(ctx, n)
	return append(strings.Fields(out), s.Prepared...), err
}

// Slices returns the devices that the node publishes, by pool. It contacts only the API server.
func (r *Reader) Slices(ctx context.Context) (map[string][]resourceapi.Device, error) {
	list, err := r.Client.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{
		FieldSelector: "spec.nodeName=" + r.Node.Name() + ",spec.driver=" + r.Driver,
	})
	if err != nil {
		return nil, err
	}
	pools := map[string][]resourceapi.Device{}
	for _, s := range list.Items {
		pools[s.Spec.Pool.Name] = append(pools[s.Spec.Pool.Name], s.Spec.Devices...)
	}
	for _, devices := range pools {
		slices.SortFunc(devices, func(a, b resourceapi.Device) int { return strings.Compare(a.Name, b.Name) })
	}
	return pools, nil
}

func (r *Reader) claims(ctx context.Context) (map[string][]Entry, error) {
	list, err := r.Client.ResourceV1().ResourceClaims(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	claims := map[string][]Entry{}
	for _, claim := range list.Items {
		for _, d := range claim.Status.Devices {
			if d.Driver != r.Driver || !strings.HasPrefix(d.Pool, r.Node.Name()+"/") {
				continue
			}
			e := Entry{Device: d.Device, Conditions: map[string]string{}}
			if d.Data != nil {
				e.Data = string(d.Data.Raw)
			}
			if d.NetworkData != nil {
				e.NetworkData = fmt.Sprint(*d.NetworkData)
			}
			for _, c := range d.Conditions {
				e.Conditions[c.Type] = fmt.Sprintf("%s %s: %s", c.Status, c.Reason, c.Message)
			}
			name := claim.Namespace + "/" + claim.Name
			claims[name] = append(claims[name], e)
		}
	}
	return claims, nil
}

// Table reads the agent's table of prepared devices or of journal entries.
func (r *Reader) Table(ctx context.Context, table string) ([]Row, error) {
	socket, err := r.Socket(ctx)
	if err != nil {
		return nil, err
	}
	data, err := deploy.DumpTable(ctx, r.Node, socket, table)
	if err != nil {
		return nil, err
	}
	var objects []struct {
		DeviceName, Name  string
		ClaimUID, PodUID  string
		Error, Quarantine string
		Releasing         bool
		Attachment        *struct{ SandboxID string }
	}
	if err := json.Unmarshal(data, &objects); err != nil {
		return nil, fmt.Errorf("table %s of %s: %w", table, r.Node.Name(), err)
	}
	var rows []Row
	for _, o := range objects {
		row := Row{Device: o.DeviceName + o.Name, Claim: o.ClaimUID, Pod: o.PodUID, Error: o.Error + o.Quarantine,
			Releasing: o.Releasing}
		if o.Attachment != nil {
			row.Sandbox = o.Attachment.SandboxID
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b Row) int { return strings.Compare(a.Device, b.Device) })
	return rows, nil
}

// Difference returns a diff of two snapshots, or an empty string if they are equal.
func Difference(before, now Snapshot) string { return cmp.Diff(before, now) }

// WithoutAddresses returns a copy of the snapshot without the VFs' MAC addresses, which change when VFs are recreated.
func (s Snapshot) WithoutAddresses() Snapshot {
	out := s
	out.Network = Network{Links: maps.Clone(s.Network.Links), VFs: slices.Clone(s.Network.VFs)}
	for name, link := range out.Network.Links {
		if _, vf := s.Drivers[link.Parent]; vf {
			link.MAC = ""
			out.Network.Links[name] = link
		}
	}
	for i := range out.Network.VFs {
		out.Network.VFs[i].MAC = ""
	}
	out.Slices = map[string][]resourceapi.Device{}
	for pool, devices := range s.Slices {
		for _, d := range devices {
			d.Attributes = maps.Clone(d.Attributes)
			delete(d.Attributes, "mac")
			out.Slices[pool] = append(out.Slices[pool], d)
		}
	}
	return out
}
