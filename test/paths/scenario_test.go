// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package paths

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/ndev/dryrun"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// plainPod describes a pod without its second network.
type plainPod struct {
	overlay  bool
	families []family
	rpFilter int
	workload string
}

// routing is how the second network routes beyond its subnet.
type routing string

const (
	subnetOnly     routing = "subnet only"
	remoteRoute    routing = "route to the remote subnet"
	fallback       routing = "default route with a high metric"
	policyRouting  routing = "policy routing"
	preferred      routing = "preferred route"
	vrf            routing = "VRF"
	converted      routing = "converted NAD"
	convertedRoute routing = "converted NAD with a default route"
	multusDefault  routing = "default-route of Multus"
	sbr            routing = "sbr"
)

// kinds are the kinds of devices. A veth to the switch stands for a VF or a physical NIC.
var kinds = []string{"macvlan", "bridge port", "NIC", "ipvlan"}

type scenario struct {
	plainPod
	kind                           string
	lanFamilies                    []family
	routing                        routing
	dhcp, multicast, keepsBalancer bool
	keepsNodes                     bool
	// hasNoRanges is true if the operator has found none.
	hasNoRanges bool
	// leasedRoutes are further destinations of the lease.
	leasedRoutes []string
	// edit changes the network, and may be nil.
	edit func(*v2alpha1.CiliumNetworkDriverNetworkSpec)
}

// generate returns the scenario of a seed. With modules, it has ipvlan or a VRF, which not every kernel has.
// Any 60 seeds in a row combine each workload with each kind of routing.
func generate(seed uint64, modules bool) scenario {
	r := rand.New(rand.NewPCG(seed, 0))
	families := [][]family{{ipv4}, {ipv6}, {ipv4, ipv6}, {ipv4, ipv6}}
	names := slices.Sorted(maps.Keys(workloads))
	workload := names[seed%uint64(len(names))]
	routings := []routing{
		subnetOnly, subnetOnly, remoteRoute, fallback, policyRouting, preferred, converted, convertedRoute, multusDefault, sbr,
	}
	s := scenario{
		plainPod: plainPod{pick(r, false, true), pick(r, families...), r.IntN(3), workload},
		kind:     pick(r, kinds[:3]...), lanFamilies: pick(r, families...),
		routing:       routings[seed/uint64(len(names))%uint64(len(routings))],
		keepsBalancer: pick(r, false, true),
	}
	if modules {
		s.kind = pick(r, "ipvlan", s.kind)
		if s.kind != "ipvlan" {
			s.routing = vrf
		}
	}
	s.dhcp = s.lanFamilies[0] == ipv4 && pick(r, false, true)
	s.multicast = s.lanFamilies[0] == ipv4 && s.cni() == nil && s.routing != vrf && pick(r, false, true)
	return s
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// lanAddress differs between the kinds, because hosts remember the MAC address of an earlier pod.
func (s scenario) lanAddress() string { return fmt.Sprint("10.88.0.", 50+slices.Index(kinds, s.kind)) }

func (s scenario) cni() *types.CNIConfig {
	return map[routing]*types.CNIConfig{
		converted:      {Plugin: "macvlan"},
		convertedRoute: {Plugin: "macvlan"},
		multusDefault:  {Plugin: "macvlan", ReplaceDefaultRoutes: true},
		sbr:            {Plugin: "macvlan", SourceRouting: &types.SourceRouting{}},
	}[s.routing]
}

// routes returns the routes through the router.
func (s scenario) routes(f family) []v2alpha1.NetworkRoute {
	route := v2alpha1.NetworkRoute{To: f.of("0.0.0.0/0"), Preferred: s.routing == preferred || s.routing == multusDefault}
	switch s.routing {
	case subnetOnly, converted:
		return nil
	case remoteRoute:
		route.To = f.of(remoteSubnet)
	case fallback:
		route.Metric = 2000
	}
	return []v2alpha1.NetworkRoute{route}
}

func (s scenario) network() *v2alpha1.CiliumNetworkDriverNetwork {
	network := &v2alpha1.CiliumNetworkDriverNetwork{}
	spec := &network.Spec
	network.Name = "lan"
	spec.NamespaceSelector = &v2alpha1.LabelSelector{}
	for _, f := range s.lanFamilies {
		if s.keepsBalancer {
			spec.KeepOnEth0 = append(spec.KeepOnEth0, f.of("10.88.0.235-10.88.0.245"))
		}
		if s.keepsNodes {
			spec.KeepOnEth0 = append(spec.KeepOnEth0, f.of(ownNode+"-"+otherNode))
		}
		if s.dhcp && f == ipv4 {
			spec.DHCP = &v2alpha1.NetworkDHCP{}
			continue
		}
		spec.Routes = append(spec.Routes, s.routes(f)...)
		spec.Subnets = append(spec.Subnets, v2alpha1.NetworkSubnet{
			CIDR: f.of(lanSubnet), Gateway: f.of(router),
			Ranges: []v2alpha1.AddressRange{{From: f.of(s.lanAddress()), To: f.of(s.lanAddress())}},
		})
		if s.routing == policyRouting {
			spec.PolicyRouting = &v2alpha1.NetworkPolicyRouting{}
		}
	}
	if s.multicast {
		spec.Routes = append(spec.Routes, v2alpha1.NetworkRoute{To: "224.0.0.0/4"}, v2alpha1.NetworkRoute{To: "255.255.255.255"})
	}
	if s.routing == vrf {
		spec.Interface = &v2alpha1.NetworkInterface{VRF: &v2alpha1.NetworkVRF{Name: "blue"}}
	}
	if s.edit != nil {
		s.edit(spec)
	}
	return network
}

// config joins the scenario's network with the agent's own code.
func (s scenario) config(t *testing.T) types.DeviceConfig {
	network := s.network()
	resolver := ipam.NewResolver(onlyNetwork{dryrun.New([]runtime.Object{network}), network}, func() labels.Set { return nil },
		func(_, _ []string) string { return "" })
	found, err := resolver.Resolve(t.Context(), []ipam.Query{{Network: "lan", Namespace: "default"}})
	require.NoError(t, err)
	config, err := admission.Join(types.DeviceConfig{Network: "lan", PodIfName: "lan", CNI: s.cni()}, found[0])
	require.NoError(t, err)
	config.Joined, err = ipam.Preview(config.Joined, nil)
	require.NoError(t, err)
	if slaac := config.SLAAC(); slaac != nil {
		slaac.InterfaceID = netip.MustParseAddr("::8001:2:3:4")
	}
	return config
}

func (s scenario) lease(address, via string) *types.Lease {
	lease := &types.Lease{Address: netip.MustParsePrefix(address + "/24"), Expires: time.Now().Add(time.Hour)}
	lease.Router = ipv4.addr(via)
	for _, r := range s.routes(ipv4) {
		lease.Routes = append(lease.Routes,
			types.Route{To: netip.MustParsePrefix(r.To), Via: ipv4.addr(via), Metric: 1005, Preferred: r.Preferred})
	}
	for _, to := range s.leasedRoutes {
		lease.Routes = append(lease.Routes, types.Route{To: netip.MustParsePrefix(to), Via: ipv4.addr(via), Metric: 1005})
	}
	return lease
}

func clusterRanges() *netipx.IPSet {
	var ranges netipx.IPSetBuilder
	for _, text := range []string{"10.244.0.0/16", "10.96.0.0/16"} {
		ranges.AddPrefix(netip.MustParsePrefix(text))
		ranges.AddPrefix(netip.MustParsePrefix(ipv6.of(text)))
	}
	set, _ := ranges.IPSet()
	return set
}

// attachment is the second network of a running pod.
type attachment struct {
	mover *links.Mover
	types.Prepared
}

func (a attachment) requireNoDrift(t *testing.T) {
	require.NoError(t, a.mover.RouteDrift(a.Device, a.Attachment))
}

// repair does what the agent's periodic scan does.
func (a attachment) repair(t *testing.T) {
	if drift, found := errors.AsType[device.RepairableDrift](a.mover.RouteDrift(a.Device, a.Attachment)); found {
		require.NoError(t, drift.Repair(t.Context()))
	}
}

// scan requires that one repair is enough.
func (a attachment) scan(t *testing.T) {
	a.repair(t)
	a.requireNoDrift(t)
}

// renew takes the pod through a lease in another subnet to the scenario's lease.
func (a attachment) renew(t *testing.T, s scenario) {
	former := s.lease("10.89.0.50", "10.89.0.1")
	require.NoError(t, a.mover.ApplyLease(a.Attachment, a.Config.WithLease(former)))
	require.NoError(t, a.mover.RemoveAddress(a.Attachment, former.Address))
	require.NoError(t, a.mover.ApplyLease(a.Attachment, a.Config.WithLease(s.lease(s.lanAddress(), router))))
}

// attach gives the pod its second network.
func (s scenario) attach(t *testing.T, site *site, pod string) attachment {
	config := s.config(t)
	node := site.hosts[ownNode]
	id := nic.Identity{Kind: "veth", Alias: "lan"}
	mac := fmt.Sprint(" address 02:00:00:00:04:0", slices.Index(kinds, s.kind))
	switch s.kind {
	case "macvlan":
		id.Kind = s.kind
		// The tables in testdata have their numbers from this index.
		testenv.IP(t, node, "link add lan index 90000 link "+site.nic+mac+" type macvlan mode bridge")
	case "ipvlan":
		id.Kind = s.kind
		testenv.IP(t, node, "link add lan link "+site.nic+" type ipvlan mode l2")
	case "bridge port":
		testenv.IP(t, node, "link add port up master nic type veth peer name lan"+mac)
	default:
		testenv.IP(t, site.hosts[router],
			"link add port up master "+site.lanSwitch+" type veth peer name lan"+mac+" netns "+node)
	}
	owner := node
	t.Cleanup(func() { deleteLink(t, owner, "lan") })
	testenv.IP(t, node, "link set lan alias lan")
	link, err := testenv.InNetNS(node, func() (*net.Interface, error) { return net.InterfaceByName("lan") })
	require.NoError(t, err)
	id.Index = link.Index

	settings := links.Config{HostNetNS: node, FoundRanges: site.foundRanges(t, s)}
	if s.cni() != nil { // Only a converted network needs the Helm value.
		settings.ClusterCIDRs = clusterRanges()
	}
	mover := links.New(slog.New(slog.DiscardHandler), settings)
	dev := devicetest.FakeDevice{Description: device.Info{Name: "lan", KernelIfName: "lan"}, ID: id}
	attached, err := mover.Attach(t.Context(), pod, dev, 0, config, nil)
	require.NoError(t, err)
	a := attachment{mover, types.Prepared{Device: dev, Config: config, Attachment: attached}}
	owner = pod
	if s.dhcp {
		a.renew(t, s)
	}
	return a
}

// onlyNetwork is a cluster with one network.
type onlyNetwork struct {
	*dryrun.Cluster
	network *v2alpha1.CiliumNetworkDriverNetwork
}

func (c onlyNetwork) ListNetworks(context.Context) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	return []v2alpha1.CiliumNetworkDriverNetwork{*c.network}, nil
}
