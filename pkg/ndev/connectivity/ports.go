// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// readNetwork returns the network's spec, or an error if no probe pod could use the network.
func (c *cluster) readNetwork(ctx context.Context) (*v2alpha1.CiliumNetworkDriverNetworkSpec, error) {
	var network v2alpha1.CiliumNetworkDriverNetwork
	if err := c.custom.Get().Resource(v2alpha1.NetworkResource).Name(c.Network).Do(ctx).Into(&network); err != nil {
		if apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("get network %s (kubectl get ndnet lists the networks): %w", c.Network, err)
		}
		return nil, reader.Explain("get network "+c.Network, err)
	}
	namespace, err := c.kube.CoreV1().Namespaces().Get(ctx, c.Namespace, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("get the namespace for the probe pods: %w", err)
	}
	if err := CheckNetwork(&network, namespace); err != nil {
		return nil, fmt.Errorf("network %s: %w", c.Network, err)
	}
	return &network.Spec, nil
}

// ErrNotReady is the error of [CheckNetwork] for a network that the namespace may join, but that does not work.
var ErrNotReady = errors.New("it is not ready")

// CheckNetwork returns why no probe pod of the namespace could use the network, or nil.
func CheckNetwork(network *v2alpha1.CiliumNetworkDriverNetwork, namespace *corev1.Namespace) error {
	spec := &network.Spec
	ready := meta.FindStatusCondition(network.Status.Conditions, v2alpha1.ConditionReady)
	switch selector, err := metav1.LabelSelectorAsSelector(spec.NamespaceSelector.AsLabelSelector()); {
	case err != nil:
		return fmt.Errorf("namespaceSelector: %w", err)
	case !selector.Matches(labels.Set(namespace.Labels)):
		return fmt.Errorf("namespace %s may not join it; pass --namespace with one that has %s",
			namespace.Name, selector)
	case ready != nil && ready.Status == metav1.ConditionFalse:
		return fmt.Errorf("%w: %s", ErrNotReady, advice.Safe(ready.Message))
	case !spec.HasAddresses() && !keepsAddresses(spec):
		return errors.New("it gives pods no address to probe from; test a network with a subnet in the same VLAN")
	case spec.DHCP == nil && isFull(network.Status.Subnets):
		return fmt.Errorf("it has no free address for a probe pod; add a subnet or a range, or free an address "+
			"of those that kubectl ndev describe %s lists", network.Name)
	}
	return nil
}

// isFull reports whether pods have taken all addresses of an IP family.
func isFull(subnets []v2alpha1.NetworkSubnetStatus) bool {
	var ipv4, ipv6 struct{ hasFree, hasTaken bool }
	for _, s := range subnets {
		family := &ipv4
		if strings.Contains(s.CIDR, ":") {
			family = &ipv6
		}
		family.hasFree = family.hasFree || s.Free > 0
		family.hasTaken = family.hasTaken || s.Used+s.Reserved > 0
	}
	return (ipv4.hasTaken && !ipv4.hasFree) || (ipv6.hasTaken && !ipv6.hasFree)
}

// keepsAddresses reports whether the network's pods use the addresses that their NICs had on the host.
func keepsAddresses(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) bool {
	return !spec.HasAddresses() && spec.PolicyRouting != nil && spec.PolicyRouting.Derive != nil
}

// findPorts returns the ports of the selected nodes.
func (c *cluster) findPorts(ctx context.Context, network *v2alpha1.CiliumNetworkDriverNetworkSpec) ([]*port, error) {
	segments := filter(network.Segments(), func(s *v2alpha1.CiliumNetworkDriverNetworkSpec) bool {
		return c.Pool == "" || allowsPool(s, c.Pool)
	})
	if len(segments) == 0 {
		return nil, fmt.Errorf("--pool: network %s has no pool %q", c.Network, c.Pool)
	}
	nodes, err := c.kube.CoreV1().Nodes().List(ctx, metav1.ListOptions{LabelSelector: c.NodeSelector})
	if err != nil {
		return nil, fmt.Errorf("list the nodes: %w", err)
	}
	if len(nodes.Items) == 0 {
		return nil, fmt.Errorf("--selector: no node matches %q", c.NodeSelector)
	}
	read, err := reader.Connect(c.config, "kubectl-ndev")
	if err != nil {
		return nil, err
	}
	classes, err := c.readClasses(ctx, read)
	if err != nil {
		return nil, err
	}
	selected := sets.New[string]()
	configs := map[string]*v2alpha1.CiliumNetworkDriverNodeConfig{}
	for _, node := range nodes.Items {
		selected.Insert(node.Name)
	}
	wish := network.Wish()
	classOf := map[deviceKey]*deviceClass{}
	o := inventory.Options{Pool: c.Pool, Driver: c.Driver}
	if len(nodes.Items) == 1 {
		o.Node = nodes.Items[0].Name
	}
	o.OnConfig = func(config *v2alpha1.CiliumNetworkDriverNodeConfig) { configs[config.Name] = config }
	o.OnSlice = func(slice *resourceapi.ResourceSlice) {
		node := ptr.Deref(slice.Spec.NodeName, "")
		for _, d := range slice.Spec.Devices {
			if selected.Has(node) && isFor(&d, wish, segments) {
				classOf[deviceKey{slice.Spec.Driver, node, d.Name}] = chooseClass(ctx, classes, slice.Spec.Driver, &d)
			}
		}
	}
	devices, err := inventory.List(ctx, read, o)
	if err != nil {
		return nil, err
	}
	ports := portsOf(segments, nodes.Items, filter(devices.Items, func(d inventory.ListedDevice) bool {
		_, isMarked := classOf[deviceKey{d.Driver, d.Node, d.Device}]
		return wish == nil || isMarked
	}))
	for _, p := range ports {
		if config := configs[p.Node]; wish != nil && p.Interface == "" && config != nil && wishes.Has(config, wish) {
			if v := serving.WishOf(config, wish).Verdict; v.State != serving.Serves {
				p.skip(advice.Safe(v.String()))
			}
		}
	}
	c.judgeVLANs(configs, usable(ports))
	assignClasses(usable(ports), classOf)
	return ports, nil
}

// isFor reports whether a device may be the network's. wish is nil unless the network names its device.
func isFor(d *resourceapi.Device, wish *v2alpha1.Wish, segments []*v2alpha1.CiliumNetworkDriverNetworkSpec) bool {
	if wish != nil {
		return supply.IsFor(d, wish)
	}
	pool := supply.Attribute(d, "pool")
	return pool == "" ||
		slices.ContainsFunc(segments, func(s *v2alpha1.CiliumNetworkDriverNetworkSpec) bool {
			return allowsPool(s, pool)
		})
}

// judgeVLANs finds the ports whose VLAN Cilium drops. Those get no pod, unless the agent only guesses.
func (c *cluster) judgeVLANs(configs map[string]*v2alpha1.CiliumNetworkDriverNodeConfig, ports []*port) {
	warned := map[string][]*port{}
	for _, p := range ports {
		// A user who may not read the NodeConfigs still gets the probes' results.
		if config := configs[p.Node]; config != nil {
			p.cilium = serving.VLANsOf(config, p.isOn).Judge(p.segment.Vlan)
			if p.cilium.Warning != "" {
				warned[p.cilium.Warning] = append(warned[p.cilium.Warning], p)
			}
		}
	}
	for _, warning := range slices.Sorted(maps.Keys(warned)) {
		fmt.Fprintln(c.Progress, advice.Safe("Warning: "+namesOf(warned[warning])+": "+warning))
	}
}

// isOn reports whether the port's devices are those of a parent. A device is the parent or one of its numbered shares.
func (p *port) isOn(parent poolfilter.Port) bool {
	return slices.ContainsFunc(p.candidates, func(d inventory.ListedDevice) bool {
		number, found := strings.CutPrefix(d.Device, parent.ParentDevice())
		_, err := strconv.ParseUint(strings.TrimPrefix(number, "-"), 10, 32)
		return found && (number == "" || (number[0] == '-' && err == nil))
	})
}

// allowsPool accepts any pool for a network that names its device, because each node decides which pool has that.
func allowsPool(segment *v2alpha1.CiliumNetworkDriverNetworkSpec, pool string) bool {
	return segment.Device != nil || len(segment.Pools) == 0 || slices.Contains(segment.Pools, pool)
}

// portsOf returns at least one port for each node and segment.
func portsOf(
	segments []*v2alpha1.CiliumNetworkDriverNetworkSpec, nodes []corev1.Node, devices []inventory.ListedDevice,
) (ports []*port) {
	byNode := map[string][]inventory.ListedDevice{}
	for _, d := range devices {
		byNode[d.Node] = append(byNode[d.Node], d)
	}
	for _, node := range nodes {
		for _, segment := range segments {
			byInterface := map[string][]inventory.ListedDevice{}
			for _, d := range byNode[node.Name] {
				if name := cmp.Or(d.PF, d.HostInterface); name != "" && canJoin(d, segment) {
					byInterface[name] = append(byInterface[name], d)
				}
			}
			if len(byInterface) == 0 {
				byInterface[""] = nil
			}
			for _, name := range slices.Sorted(maps.Keys(byInterface)) {
				p := &port{segment: segment}
				p.Node = node.Name
				p.Interface = name
				p.findCandidates(byInterface[name])
				if !hasSubnetFor(segment, node.Labels) {
					p.skip("no subnet selects the node")
				}
				ports = append(ports, p)
			}
		}
	}
	return ports
}

// canJoin excludes dummy interfaces, which have no cable, and devices that cannot enforce the segment's VLAN.
func canJoin(d inventory.ListedDevice, segment *v2alpha1.CiliumNetworkDriverNetworkSpec) bool {
	kind := devicekind.Of(d.Manager)
	return d.Pool != "" && allowsPool(segment, d.Pool) && kind.Name != devicekind.Dummy &&
		(segment.Vlan == 0 || kind.HasVLANs || !kind.IsBuiltIn())
}

func hasSubnetFor(segment *v2alpha1.CiliumNetworkDriverNetworkSpec, node labels.Set) bool {
	selects := func(s v2alpha1.NetworkSubnet) bool { return s.Selects(node) }
	return len(segment.Subnets) == 0 || slices.ContainsFunc(segment.Subnets, selects)
}

func lacksCarrier(d inventory.ListedDevice) bool {
	return slices.ContainsFunc(d.Problems,
		func(p inventory.DeviceProblem) bool { return path.Base(p.Name) == "no-carrier" })
}

// findCandidates keeps the free and healthy devices, or records why there is none.
func (p *port) findCandidates(devices []inventory.ListedDevice) {
	free := filter(devices, func(d inventory.ListedDevice) bool { return d.State == inventory.StateFree })
	healthy := filter(free, func(d inventory.ListedDevice) bool {
		return !slices.ContainsFunc(d.Problems, func(p inventory.DeviceProblem) bool { return p.Effect != "None" })
	})
	switch {
	case len(healthy) > 0:
		p.candidates = healthy
		p.Pool = healthy[0].Pool
	case len(free) > 0:
		p.Pool = free[0].Pool
		p.isDownOnHost = slices.ContainsFunc(free, lacksCarrier)
		p.err = fmt.Errorf("no free device is healthy (%s); see kubectl ndev --node %s", free[0].Health(), p.Node)
	case len(devices) > 0:
		p.Pool = devices[0].Pool
		p.skip("no free device")
	default:
		if len(p.segment.Pools) == 1 && p.segment.Device == nil {
			p.Pool = p.segment.Pools[0]
		}
		p.skip("no device for this network")
	}
}
