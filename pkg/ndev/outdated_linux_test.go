// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/crdvalidation"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

var editSeed, editSeeds = flag.Uint64("seed", 1, "The first seed of the edits"), flag.Uint64("cases", 1, "The number of seeds")

// These networks are edited. The pod has the lowest address, and a device of the pool a on a node of the rack 1.
const (
	subnet  = `cidr: 10.0.0.0/24, gateway: 10.0.0.1`
	ranges  = `ranges: [{from: 10.0.0.10, to: 10.0.0.19}]`
	routed  = `{pools: [a, b], subnets: [{` + subnet + `, ` + ranges + `}], routes: [{to: 0.0.0.0/0, metric: 2000}]}`
	leased  = `{pools: [a], dhcp: {}}`
	classed = `{pools: [a], deviceClass: {}}`
	rdma    = `{pools: [a], deviceClass: {rdma: true}}`
	railed  = `{rails: [{pool: a}, {pool: b}], subnets: [{cidr: 10.0.0.0/24, pool: a}, {cidr: 10.0.1.0/24, pool: b}]}`
	perNode = `{subnets: [{cidr: 10.0.0.0/16, perNode: {prefixLength: 24, gatewayOffset: 1}}]}`
	derived = `{subnets: [{` + subnet + `}], policyRouting: {derive: {nexthopNetAddrOffset: 1, routeDstPrefixLen: 16}}}`
	reused  = `{subnets: [{` + subnet + `}], addressReuse: {mode: PodName}}`
	guests  = `{subnets: [{` + subnet + `}], addressOwner: VirtualMachine}`
	policed = `{subnets: [{` + subnet + `}], policy: {}}`
	inVRF   = `{subnets: [{` + subnet + `}], interface: {vrf: {name: blue}}}`
)

// An edit is not named if it has one of these reasons.
const reachesThePod, doesNotConcernIt = "reaches the pod", "does not concern it"

const noReboot = "it will not survive a reboot of its node"

// isUpdated is the reason for a setting that the agent changes in a running pod and in its record.
const isUpdated = "is updated"

// isNotRecorded is the reason for a setting of the node, which a claim's record does not have.
const isNotRecorded = "is not recorded"

func onDevice(fields string) string { return `{vlan: 0, deviceClass: {}, device: {` + fields + `}}` }

// deviceEdits are about the field device. The node has the pool a for the NIC eth0.
func deviceEdits() []edit {
	shared, vfs := onDevice(`macvlan: {ifName: eth0}`), onDevice(`sriov: {ifName: eth0}`)
	term := func(text string) string { return `device: {nodeSelector: {matchExpressions: [{` + text + `}]}}` }
	all := []edit{
		{"device.podCapabilities", shared, `device: {podCapabilities: None}`, "its device.podCapabilities is unset"},
		{"device.nodeSelector.matchLabels", shared, `device: {nodeSelector: {matchLabels: {rack: "2"}}}`, "no longer selects"},
		{"device.nodeSelector.matchLabels", shared, `device: {nodeSelector: {matchLabels: {rack: "1"}}}`, doesNotConcernIt},
		{"device.nodeSelector.matchExpressions.key", shared, term(`key: row, operator: Exists`), "no longer selects"},
		{"device.nodeSelector.matchExpressions.operator", shared, term(`key: rack, operator: DoesNotExist`), "no longer selects"},
		{"device.nodeSelector.matchExpressions.values", shared, term(`key: rack, operator: In, values: [x]`), "no longer selects"},
		{"device.pool", shared, `device: {pool: b}`, doesNotConcernIt},
		{"device.otherIfNames", shared, `device: {otherIfNames: [eth7]}`, doesNotConcernIt},
		{"device.publish", vfs, `device: {publish: PFs}`, isNotRecorded},
		{"device.policyRouted", vfs, `device: {policyRouted: true}`, isNotRecorded},
		{"device.allowSharedRDMA", vfs, `device: {allowSharedRDMA: true}`, isNotRecorded},
	}
	for kind, settings := range map[string][]string{
		"macvlan": {"mode: private", "links: 9", "rdma: true"}, "ipvlan": {"mode: L2", "links: 9", "rdma: true"},
		"bridge": {"create: true", "links: 9"}, "nic": nil,
		"sriov": {"vfCount: 4", "mtu: 9000", "resize: WhenFree, vfCount: 4", "waitForDrain: true"},
	} {
		network := onDevice(kind + `: {ifName: eth0}`)
		all = append(all, edit{"device." + kind + ".ifName", network, `device: {` + kind + `: {ifName: eth1}}`, "is not on eth1"})
		for _, setting := range settings {
			name, _, _ := strings.Cut(setting, ":")
			all = append(all, edit{"device." + kind + "." + name, network, `device: {` + kind + `: {` + setting + `}}`, isNotRecorded})
		}
	}
	slices.SortStableFunc(all, func(a, b edit) int { return cmp.Compare(a.field, b.field) })
	return all
}

// edit changes one field of a network. In its patch, NUMBER(LOW,HIGH) stands for a number that the seed chooses.
type edit struct {
	field, network, patch string
	// want is a part of the answers, or a reason.
	want string
}

// edits has at least one entry for each field. The entries without a network also vary the other entries' networks.
var edits = append([]edit{
	{"vlan", "", `vlan: NUMBER(305,400)`, "it is in VLAN 304, but the network is now in VLAN"},
	{"vlanPriority", "", `vlanPriority: NUMBER(1,7)`, "its vlanPriority is unset"},
	{"vlanProtocol", "", `vlanProtocol: 802.1ad`, "its vlanProtocol is 802.1Q, but the network's is now 802.1ad"},
	{"vlanProtocol", routed, `vlanProtocol: 802.1Q`, doesNotConcernIt},
	{"mtu", "", `mtu: NUMBER(1280,9000)`, "its mtu is unset"},
	{"partitionKey", leased, `{vlan: 0, dhcp: null, partitionKey: 0x8001}`, "network's is now 0x8001"},
	{"duplicateAddressDetection", routed, `duplicateAddressDetection: Prevent`, "its duplicateAddressDetection is Report"},
	{"vf.trust", "", `vf: {trust: false}`, "its vf.trust is unset, but the network's is now false"},
	{"vf.spoofCheck", "", `vf: {spoofCheck: true}`, "its vf.spoofCheck"},
	{"vf.linkState", "", `vf: {linkState: Enable}`, "its vf.linkState"},
	{"vf.minTxRate", "", `vf: {minTxRate: NUMBER(0,100)}`, "its vf.minTxRate"},
	{"vf.maxTxRate", "", `vf: {maxTxRate: NUMBER(100,900)}`, "its vf.maxTxRate"},
	{"rdma.trafficClass", rdma, `rdma: {trafficClass: 96}`, "its rdma.trafficClass"},
	{"interface.arpIgnore", "", `interface: {arpIgnore: NUMBER(0,2)}`, "its interface.arpIgnore"},
	{"interface.arpAnnounce", "", `interface: {arpAnnounce: NUMBER(0,2)}`, "its interface.arpAnnounce"},
	{"interface.rpFilter", "", `interface: {rpFilter: NUMBER(0,2)}`, "its interface.rpFilter"},
	{"interface.forwarding", "", `interface: {forwarding: true}`, "its interface.forwarding"},
	{"interface.acceptRA", "", `interface: {acceptRA: NUMBER(1,2)}`, "its interface.acceptRA"},
	{"interface.sysctlIPv4", "", `interface: {sysctlIPv4: {arp_filter: "1"}}`, "its interface.sysctlIPv4.arp_filter"},
	{"interface.sysctlIPv6", "", `interface: {sysctlIPv6: {accept_dad: "0"}}`, "its interface.sysctlIPv6.accept_dad"},
	{"interface.allMulticast", "", `interface: {allMulticast: true}`, "its interface.allMulticast"},
	{"interface.promiscuous", "", `interface: {promiscuous: true}`, "its interface.promiscuous"},
	{"interface.features", "", `interface: {features: {rx-gro: false}}`, "its interface.features.rx-gro"},
	{"interface.gsoMaxSize", "", `interface: {gsoMaxSize: NUMBER(65536,99999)}`, "its interface.gsoMaxSize"},
	{"interface.groMaxSize", "", `interface: {groMaxSize: NUMBER(65536,99999)}`, "its interface.groMaxSize"},
	{"interface.gsoIPv4MaxSize", "", `interface: {gsoIPv4MaxSize: NUMBER(65536,99999)}`, "its interface.gsoIPv4MaxSize"},
	{"interface.groIPv4MaxSize", "", `interface: {groIPv4MaxSize: NUMBER(65536,99999)}`, "its interface.groIPv4MaxSize"},
	{"interface.rings.rx", "", `interface: {rings: {rx: 8}}`, "its interface.rings"},
	{"interface.rings.tx", "", `interface: {rings: {tx: 8}}`, "its interface.rings"},
	{"interface.channels.rx", "", `interface: {channels: {rx: 8}}`, "its interface.channels"},
	{"interface.channels.tx", "", `interface: {channels: {tx: 8}}`, "its interface.channels"},
	{"interface.channels.combined", "", `interface: {channels: {combined: 8}}`, "its interface.channels"},
	{"interface.coalescing.adaptiveRx", "", `interface: {coalescing: {adaptiveRx: true}}`, "its interface.coalescing"},
	{"interface.coalescing.rxUsecs", "", `interface: {coalescing: {rxUsecs: 8}}`, "its interface.coalescing"},
	{"interface.coalescing.rxFrames", "", `interface: {coalescing: {rxFrames: 8}}`, "its interface.coalescing"},
	{"interface.coalescing.adaptiveTx", "", `interface: {coalescing: {adaptiveTx: true}}`, "its interface.coalescing"},
	{"interface.coalescing.txUsecs", "", `interface: {coalescing: {txUsecs: 8}}`, "its interface.coalescing"},
	{"interface.coalescing.txFrames", "", `interface: {coalescing: {txFrames: 8}}`, "its interface.coalescing"},
	{"interface.napiDeferHardIRQs", "", `interface: {napiDeferHardIRQs: 8}`, "its interface.napiDeferHardIRQs"},
	{"interface.groFlushTimeout", "", `interface: {groFlushTimeout: 8}`, "its interface.groFlushTimeout"},
	{"interface.vrf.name", inVRF, `interface: {vrf: {name: red}}`, "its interface.vrf.name is blue"},
	{"interface.vrf.table", inVRF, `interface: {vrf: {table: NUMBER(1,200)}}`, "its interface.vrf.table"},

	{"namespaceSelector.matchLabels", routed, `namespaceSelector: {matchLabels: {team: b}}`, "no longer admits"},
	{"namespaceSelector.matchLabels", routed, `namespaceSelector: {matchLabels: {team: a}}`, doesNotConcernIt},
	{"namespaceSelector.matchExpressions.key", routed, selects("other", "In", "a"), "no longer admits"},
	{"namespaceSelector.matchExpressions.operator", routed, selects("team", "NotIn", "a"), "no longer admits"},
	{"namespaceSelector.matchExpressions.values", routed, selects("team", "In", "b"), "no longer admits"},
	{"pools", routed, `pools: [b]`, "its device is of the pool a"},
	{"pools", routed, `pools: [a]`, doesNotConcernIt},
	{"allowChosenMAC", routed, `allowChosenMAC: true`, doesNotConcernIt},
	{"deviceClass.driver", classed, `deviceClass: {driver: vfio-pci}`, "its deviceClass.driver"},
	{"deviceClass.rdma", classed, `deviceClass: {rdma: true}`, "its deviceClass.rdma"},
	{"deviceClass.clock", classed, `deviceClass: {clock: Read}`, "its deviceClass.clock"},
	{"deviceClass.podIfName", classed, `deviceClass: {podIfName: net1}`, "its deviceClass.podIfName is data"},
	{"rails.pool", railed, `{rails: [{pool: b}], subnets: [{cidr: 10.0.1.0/24}]}`, "its device is of the pool a"},
	{"rails.vlan", railed, `rails: [{pool: a, vlan: 7}, {pool: b}]`, "now in VLAN 7"},
	{"rails.vlan", railed, `rails: [{pool: a}, {pool: b, vlan: 7}]`, doesNotConcernIt},
	{"rails.podIfName", railed, `rails: [{pool: a, podIfName: east}, {pool: b}]`, "its rails.podIfName is a"},
	{"rails.podIfName", strings.Replace(railed, "{pool: a}", "{pool: a, podIfName: a-east}", 1),
		`rails: [{pool: a}, {pool: b}]`, "its rails.podIfName is a-east"},

	{"subnets.cidr", reused, `subnets: [{cidr: 10.0.0.0/23, gateway: 10.0.0.1}]`, "10.0.0.2/24 has another prefix length"},
	{"subnets.cidr", reused, `subnets: [{` + subnet + `}, {cidr: "2001:db8::/64"}]`, "it has no IPv6 address"},
	{"subnets.cidr", reused, `subnets: [{` + subnet + `}, {cidr: 10.0.1.0/24}]`, doesNotConcernIt},
	{"subnets.gateway", routed, `subnets: [{cidr: 10.0.0.0/24, gateway: 10.0.0.254, ` + ranges + `}]`,
		"it lacks the network's route to 0.0.0.0/0 via 10.0.0.254"},
	{"subnets.ranges.from", routed, inSubnet(`ranges: [{from: 10.0.0.11, to: 10.0.0.19}]`), "outside the network's ranges"},
	{"subnets.ranges.to", routed, inSubnet(`ranges: [{from: 10.0.0.10, to: 10.0.0.NUMBER(20,99)}]`), doesNotConcernIt},
	{"subnets.staticRanges.from", routed, inSubnet(ranges + `, staticRanges: [{from: 10.0.0.30, to: 10.0.0.39}]`), doesNotConcernIt},
	{"subnets.staticRanges.to", routed, inSubnet(ranges + `, staticRanges: [{from: 10.0.0.30, to: 10.0.0.49}]`), doesNotConcernIt},
	{"subnets.exclude", routed, inSubnet(ranges + `, exclude: [10.0.0.10]`), "outside the network's ranges"},
	{"subnets.nodeSelector.matchLabels", routed, inSubnet(ranges + `, nodeSelector: {matchLabels: {rack: "2"}}`), "for its node"},
	{"subnets.nodeSelector.matchLabels", routed, inSubnet(ranges + `, nodeSelector: {matchLabels: {rack: "1"}}`), doesNotConcernIt},
	{"subnets.pool", railed, `subnets: [{cidr: 10.0.0.0/24, pool: b}, {cidr: 10.0.1.0/24, pool: a}]`, "in none of the subnets"},
	// The node keeps its prefix.
	{"subnets.perNode.source", perNode, prefixes(`source: Listed, gatewayOffset: 1`), doesNotConcernIt},
	{"subnets.perNode.prefixLength", perNode, prefixes(`prefixLength: 26, gatewayOffset: 1`), doesNotConcernIt},
	{"subnets.perNode.gatewayOffset", perNode, prefixes(`prefixLength: 24, gatewayOffset: 9`), "10.0.0.0/16 via 10.0.7.9"},
	{"subnets.perNode.excludeOffsets.from", perNode,
		prefixes(`prefixLength: 24, gatewayOffset: 1, excludeOffsets: [{from: 2, to: 9}]`), "outside the network's ranges"},
	{"subnets.perNode.excludeOffsets.to", perNode,
		prefixes(`prefixLength: 24, gatewayOffset: 1, excludeOffsets: [{from: 3, to: 99}]`), doesNotConcernIt},
	{"dhcp.useRoutes", leased, `dhcp: {useRoutes: true}`, "its dhcp.useRoutes"},
	{"dhcp.sendHostname", leased, `dhcp: {sendHostname: true}`, "its dhcp.sendHostname"},
	{"dhcp.useRoutes", leased, `dhcp: null`, "its dhcp is set, but the network's is now unset"},
	{"slaac.defaultRoute", leased, `slaac: {}`, "its slaac is unset"},
	{"slaac.defaultRoute", `{pools: [a], slaac: {}}`, `slaac: {defaultRoute: true}`, "its slaac.defaultRoute"},
	{"reachableFromNode", leased, `reachableFromNode: true`, "its reachableFromNode is unset"},
	{"bandwidth.egress", leased, `bandwidth: {egress: NUMBER(1,9)M}`, isUpdated},
	{"bandwidth.ingress", leased, `bandwidth: {ingress: NUMBER(1,9)M}`, isUpdated},
	{"addressOwner", guests, `addressOwner: Pod`, "its addressOwner is VirtualMachine"},
	{"addressReuse.mode", routed, `addressReuse: {mode: PodName}`, "its addressReuse.mode is None"},
	// The operator reads these two when it frees a released address.
	{"addressReuse.retain", reused, `addressReuse: {retain: NUMBER(1,9)h}`, reachesThePod},
	{"addressReuse.maxPerNamespace", reused, `addressReuse: {maxPerNamespace: NUMBER(1,9)}`, reachesThePod},

	{"routes.to", routed, `routes: [{to: 192.0.2.0/24, metric: 2000}]`, "it has a route to 0.0.0.0/0 via 10.0.0.1"},
	{"routes.to", leased, `routes: [{to: 224.0.0.0/4}]`, "it lacks the network's route to 224.0.0.0/4"},
	{"routes.via", routed, `routes: [{to: 0.0.0.0/0, metric: 2000, via: 198.51.100.1}]`, "via 198.51.100.1"},
	{"routes.via", routed, `routes: [{to: 0.0.0.0/0, metric: 2000, via: 10.0.0.1}]`, doesNotConcernIt},
	{"routes.metric", routed, `routes: [{to: 0.0.0.0/0, metric: NUMBER(3000,3999)}]`, "with metric 3"},
	{"routes.preferred", routed, `routes: [{to: 0.0.0.0/0, metric: 2000, preferred: true}]`, "network's preferred route"},
	{"keepOnEth0", routed, `keepOnEth0: [10.0.0.240/28]`, "now [10.0.0.240-10.0.0.255]"},
	{"policyRouting.derive.nexthopNetAddrOffset", derived, `policyRouting: {derive: {nexthopNetAddrOffset: 254}}`, "via 10.0.0.254"},
	{"policyRouting.derive.routeDstPrefixLen", derived, `policyRouting: {derive: {routeDstPrefixLen: 8}}`, "route to 10.0.0.0/8"},
	{"policyRouting.derive.routeDstPrefixLen", routed, `policyRouting: {}`, "its policyRouting is unset"},
	{"policy.mode", routed, `policy: {}`, "its policy is unset"},
	{"policy.mode", policed, `policy: {mode: BestEffort}`, "its policy.mode"},
	{"policy.attachments", policed, `policy: {attachments: [shop/old]}`, "now [shop/old]"},
	{"allowInfrastructure", routed, `allowInfrastructure: true`, "its allowInfrastructure is unset"},
	{"allowSpoofing", routed, `allowSpoofing: true`, "its allowSpoofing is unset"},
}, deviceEdits()...)

func selects(key, operator, value string) string {
	return fmt.Sprintf(`namespaceSelector: {matchExpressions: [{key: %s, operator: %s, values: [%s]}]}`, key, operator, value)
}
func inSubnet(fields string) string { return `subnets: [{` + subnet + `, ` + fields + `}]` }
func prefixes(fields string) string {
	return `subnets: [{cidr: 10.0.0.0/16, perNode: {` + fields + `}}]`
}

func TestEveryFieldOfANetworkHasAnEdit(t *testing.T) {
	var fields, edited []string
	var walk func(path string, of reflect.Type)
	walk = func(path string, of reflect.Type) {
		switch kind := of.Kind(); {
		case kind == reflect.Pointer, kind == reflect.Slice:
			walk(path, of.Elem())
		case kind == reflect.Struct && of.Name() != "Quantity":
			for field := range of.Fields() {
				name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
				walk(strings.Trim(path+"."+name, "."), field.Type)
			}
		default:
			fields = append(fields, path)
		}
	}
	walk("", reflect.TypeFor[v2alpha1.CiliumNetworkDriverNetworkSpec]())
	for _, e := range edits {
		edited = append(edited, e.field)
	}
	require.ElementsMatch(t, fields, slices.Compact(slices.Sorted(slices.Values(edited))),
		"add an entry to edits, and compare the field in pkg/clusterdevices/outdated if a running pod keeps its old value")
}

// editedNetwork is the network data as JSON. It also serves the agent's resolver.
type editedNetwork []byte

var number = regexp.MustCompile(`NUMBER\((\d+),(\d+)\)`)

func (n editedNetwork) with(t *testing.T, r *rand.Rand, patch string) editedNetwork {
	patch = number.ReplaceAllStringFunc(patch, func(text string) string {
		var low, high int
		_, err := fmt.Sscanf(text, "NUMBER(%d,%d)", &low, &high)
		require.NoError(t, err)
		return fmt.Sprint(low + r.IntN(high-low+1))
	})
	asJSON, err := yaml.YAMLToJSON([]byte(patch))
	require.NoError(t, err, patch)
	patched, err := jsonpatch.MergePatch(n, asJSON)
	require.NoError(t, err)
	return patched
}

func (n editedNetwork) object() (network v2alpha1.CiliumNetworkDriverNetwork) {
	network.Name = "data"
	if err := yaml.UnmarshalStrict(n, &network.Spec); err != nil {
		panic(err)
	}
	return network
}

func (n editedNetwork) ListNetworks(context.Context) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	return []v2alpha1.CiliumNetworkDriverNetwork{n.object()}, nil
}

func (n editedNetwork) ListNetwork(ctx context.Context, name string) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	all, err := n.ListNetworks(ctx)
	isOther := func(network v2alpha1.CiliumNetworkDriverNetwork) bool { return network.Name != name }
	return slices.DeleteFunc(slices.Clone(all), isOther), err
}

func (editedNetwork) NamespaceLabels(context.Context, string) (labels.Set, error) {
	return labels.Set{"team": "a"}, nil
}

func (editedNetwork) GetPrefixSet(context.Context, string) (*v2alpha1.CiliumNetworkDriverPrefixSet, error) {
	set := v2alpha1.NewPrefixSet("data", "node1")
	set.Spec.Prefixes = []v2alpha1.NodePrefix{{CIDR: "10.0.7.0/24"}}
	set.Status.Assigned = []string{"10.0.7.0/24"}
	return set, nil
}

func (editedNetwork) SavePrefixSet(context.Context, *v2alpha1.CiliumNetworkDriverPrefixSet) error {
	return nil
}

// startPod returns the parameters of the network's class, and the configuration that the agent gives a new pod.
func (n editedNetwork) startPod(t *testing.T) (class, config []byte, _ error) {
	network := n.object()
	c := types.DeviceConfig{Network: "data"}
	require.NoError(t, crdvalidation.Network(&network), "%s", n)
	if own := network.Spec.DeviceClass; own != nil {
		c.PodIfName = network.ClassIfName()
		c.Driver = own.Driver
		c.RDMA = own.RDMA
		c.Clock = own.Clock
	}
	class, err := json.Marshal(c)
	require.NoError(t, err)
	resolver := ipam.NewResolver(n, func() labels.Set { return labels.Set{"rack": "1"} }, func(_, _ []string) string { return "" })
	resolver.Prefixes = &ipam.Prefixes{Sets: n, Node: "node1"}
	found, err := resolver.Resolve(t.Context(), []ipam.Query{{Network: "data", Namespace: "shop", Pool: "a"}})
	if err != nil {
		return nil, nil, err
	}
	if offer := found[0].Offer; offer != nil && offer.Reserve {
		found[0].Reservation = &v2alpha1.AddressReservation{}
	}
	if found[0].ForVirtualMachines {
		found[0].VirtualMachine = &types.VirtualMachine{}
	}
	c.Joined, err = ipam.Preview(found[0], nil)
	require.NoError(t, err)
	config, err = json.Marshal(c)
	return class, config, err
}

const runningPod = `
v1 namespaces: {kind: Namespace, metadata: {name: shop, labels: {team: a}}}
v1 nodes: {kind: Node, metadata: {name: node1, labels: {rack: "1"}}}
cilium.io/v2alpha1 ciliumnetworkdrivernetworks: {kind: CiliumNetworkDriverNetwork, metadata: {name: data}, spec: %s}
cilium.io/v2alpha1 ciliumnetworkdrivernodeconfigs:
  {kind: CiliumNetworkDriverNodeConfig, metadata: {name: node1}, status: {conditions: [{type: Ready, status: "True"}]}}
resource.k8s.io/v1 resourceslices:
  kind: ResourceSlice
  metadata: {name: a}
  spec: {driver: networkdriver.cilium.io, nodeName: node1, pool: {name: node1/a}, devices: [{name: vf}]}
v1 pods:
  kind: Pod
  metadata: {name: app, namespace: shop, uid: app}
  spec:
    nodeName: node1
    resourceClaims: [{name: net, resourceClaimTemplateName: data}]
    containers: [{name: app, resources: {claims: [{name: net}]}}]
  status: {phase: Running, resourceClaimStatuses: [{name: net, resourceClaimName: app-net}]}
resource.k8s.io/v1 resourceclaims:
  kind: ResourceClaim
  metadata: {name: app-net, namespace: shop}
  spec: {devices: {requests: [{name: net, exactly: {deviceClassName: data.networkdriver.cilium.io}}]}}
  status:
    reservedFor: [{resource: pods, name: app, uid: app}]
    allocation:
      devices:
        results: [{request: net, driver: networkdriver.cilium.io, pool: node1/a, device: vf}]
        config: [{source: FromClass, opaque: {driver: networkdriver.cilium.io, parameters: %s}}]
    devices:
    - {driver: networkdriver.cilium.io, pool: node1/a, device: vf, data: {podUID: app, config: %s},
       conditions: [{type: Ready, status: "True", reason: Attached}]}
`

// runsPod replaces the API's objects with the network, and a pod that started with that class and configuration.
func (a *fakeAPI) runsPod(network editedNetwork, class, config []byte) {
	var objects map[string]map[string]any
	require.NoError(a.t, yaml.Unmarshal(fmt.Appendf(nil, runningPod, network, class, config), &objects))
	for key, object := range objects {
		version, resource, _ := strings.Cut(key, " ")
		object["apiVersion"] = version
		a.objects[resource] = []*unstructured.Unstructured{{Object: object}}
	}
	n := network.object()
	if wish := n.Spec.Wish(); wish != nil {
		node := a.objects["ciliumnetworkdrivernodeconfigs"][0].Object
		node["wishes"] = []*v2alpha1.Wish{wish}
		status := v2alpha1.WishStatus{Key: wish.Key, Pool: wish.Pool, HasDevices: true}
		if _, _, nic := wish.Kind(); nic == "eth0" {
			status.Pool = "a"
		}
		node["status"].(map[string]any)["wishes"] = []v2alpha1.WishStatus{status}
	}
}

// ask returns the answers of the commands pod and describe, each on one line.
func (a *fakeAPI) ask(t *testing.T) (pod, described string) {
	pod, _, err := a.run("pod", "shop/app")
	require.NoError(t, err)
	described, _, err = a.run("describe", "data", "-A")
	require.NoError(t, err)
	return strings.Join(strings.Fields(pod), " "), strings.Join(strings.Fields(described), " ")
}

// A static IP may be outside the ranges, but no new pod can get an excluded address.
func TestExcludeAStaticIPUnderARunningPod(t *testing.T) {
	network := editedNetwork(`{"namespaceSelector": {}}`).with(t, nil, routed)
	class, config, err := network.startPod(t)
	require.NoError(t, err)
	config, err = jsonpatch.MergePatch(config, []byte(`{"joined": {"outsideRanges": true}}`))
	require.NoError(t, err)
	api := newFakeAPI(t, os.DevNull)
	const otherRanges = `ranges: [{from: 10.0.0.20, to: 10.0.0.29}]`
	api.runsPod(network.with(t, nil, inSubnet(otherRanges)), class, config)
	pod, _ := api.ask(t)
	require.Contains(t, pod, "Nothing is missing")
	api.runsPod(network.with(t, nil, inSubnet(otherRanges+`, exclude: [10.0.0.10]`)), class, config)
	pod, _ = api.ask(t)
	require.Contains(t, pod, "its address 10.0.0.10/24 is outside the network's ranges now")
	api.runsPod(network.with(t, nil, `subnets: [{cidr: 10.0.0.0/16}]`), class, config)
	pod, _ = api.ask(t)
	require.Contains(t, pod, "10.0.0.10/24 has another prefix length than the subnet 10.0.0.0/16")
}

// vary returns a network with random other settings, before and after the edit.
func (e edit) vary(t *testing.T, r *rand.Rand) (before, after editedNetwork) {
	before = editedNetwork(`{"namespaceSelector": {}, "vlan": 304}`)
	before = before.with(t, r, cmp.Or(e.network, []string{routed, leased, railed, perNode}[r.IntN(4)]))
	for _, other := range edits {
		if other.network != "" || other.field == e.field || r.IntN(4) > 0 {
			continue
		}
		varied := before.with(t, r, other.patch)
		now := varied.object()
		next := varied.with(t, r, e.patch).object()
		if crdvalidation.Network(&now) == nil &&
			crdvalidation.Network(&next) == nil {
			before = varied
		}
	}
	return before, before.with(t, r, e.patch)
}

func TestEditUnderARunningPod(t *testing.T) {
	api := newFakeAPI(t, os.DevNull)
	requireCurrent := func(t *testing.T) {
		pod, described := api.ask(t)
		require.Contains(t, pod, "Nothing is missing")
		require.NotContains(t, described, "Outdated")
	}
	for seed := *editSeed; seed < *editSeed+*editSeeds; seed++ {
		r := rand.New(rand.NewPCG(seed, 0))
		for _, e := range edits {
			t.Run(fmt.Sprint(seed, "/", e.field), func(t *testing.T) {
				before, after := e.vary(t, r)
				class, config, err := before.startPod(t)
				require.NoError(t, err)
				newClass, newConfig, refusal := after.startPod(t)

				api.runsPod(after, class, config)
				if e.want == isUpdated {
					require.NotEqual(t, string(config), string(newConfig), "a new pod gets the same settings")
					requireCurrent(t)
					return
				}
				if e.want == reachesThePod || e.want == doesNotConcernIt || e.want == isNotRecorded {
					require.Equal(t, string(config), string(newConfig), "a new pod gets other settings")
					requireCurrent(t)
					return
				}
				if strings.HasPrefix(e.field, "device.") {
					refusal = errors.New("the agent checks the device after it has resolved the network")
				} else {
					require.NotEqual(t, string(config), string(newConfig), "a new pod gets the same settings")
				}
				pod, described := api.ask(t)
				for _, answer := range []string{pod, described} {
					require.Contains(t, answer, e.want)
					require.Contains(t, answer, "recreate")
					require.Equal(t, refusal != nil, strings.Contains(answer, noReboot), "%v: %s", refusal, answer)
				}
				if refusal == nil {
					api.runsPod(after, newClass, newConfig)
					requireCurrent(t)
				}
			})
		}
	}
}

func TestWarningBeforeAReboot(t *testing.T) {
	const (
		plain, renamed = `{"network":"data","podIfName":"data"}`, `{"network":"data","podIfName":"net1"}`
		withRDMA       = `{"network":"data","podIfName":"data","rdma":true}`
		fixed, mac     = `{"addresses":["10.0.0.10"]}`, `{"annotated":{"mac":"02:00:00:00:00:01"}}`
	)
	moved := inSubnet(`ranges: [{from: 10.0.0.20, to: 10.0.0.29}]`)
	for name, test := range map[string]struct{ rule, had, now, chosen, edit, want string }{
		"new name":            {now: renamed},
		"new name, no claims": {rule: v2alpha1.ClaimsNone, now: renamed, want: "its device class"},
		"RDMA added":          {now: withRDMA},
		"RDMA removed":        {had: withRDMA, want: "its device class"},
		"RDMA removed, open":  {rule: v2alpha1.ClaimsAny, had: withRDMA, want: "its device class"},
		"new name, open":      {rule: v2alpha1.ClaimsAny, now: renamed},
		"no network":          {had: `{"vlan":5}`, chosen: `{"network":null,"joined":null}`, want: "its device class"},
		"other ranges":        {edit: moved},
		"fixed address":       {chosen: fixed},
		"fixed address moved": {chosen: fixed, edit: moved, want: "the network can no longer give it"},
		"fixed address, open": {rule: v2alpha1.ClaimsAny, chosen: fixed, edit: moved},
		"MAC allowed":         {chosen: mac, edit: `allowChosenMAC: true`},
		"MAC forbidden":       {chosen: mac, want: "the network's allowChosenMAC"},
		"MAC forbidden, open": {rule: v2alpha1.ClaimsAny, chosen: mac, want: "the network's allowChosenMAC"},
		"strict":              {chosen: `{"rdma":true}`, edit: `policy: {mode: Strict}`, want: "a Strict policy"},
	} {
		api := newFakeAPI(t, os.DevNull)
		network := editedNetwork(`{"namespaceSelector": {}}`).with(t, nil, routed)
		_, config, err := network.startPod(t)
		require.NoError(t, err)
		config = editedNetwork(config).with(t, nil, cmp.Or(test.chosen, "{}"))
		api.runsPod(network.with(t, nil, cmp.Or(test.edit, "{}")), []byte(cmp.Or(test.had, plain)), config)
		api.objects["ciliumnetworkdrivernodeconfigs"][0].Object["spec"] = map[string]any{
			"pools": []any{map[string]any{"name": "a", "claims": cmp.Or(test.rule, v2alpha1.ClaimsNetworkOnly)}},
		}
		class := &unstructured.Unstructured{}
		require.NoError(t, yaml.Unmarshal(fmt.Appendf(nil, `{apiVersion: resource.k8s.io/v1, kind: DeviceClass,
  metadata: {name: data.networkdriver.cilium.io},
  spec: {config: [{opaque: {driver: networkdriver.cilium.io, parameters: %s}}]}}`, cmp.Or(test.now, plain)), class))
		api.objects["deviceclasses"] = []*unstructured.Unstructured{class}
		if pod, _ := api.ask(t); test.want == "" {
			require.NotContains(t, pod, noReboot, name)
		} else {
			require.Contains(t, pod, noReboot+", because "+test.want, name)
		}
	}
}

// The advice to recreate a pod comes first only if nothing speaks against the new pod.
func TestAdviceForARunningPod(t *testing.T) {
	const recreate, try, undo = "recreate the pod, or undo", "first see that a new pod", "first change what keeps"
	shared := `{deviceClass: {}, device: {macvlan: {ifName: eth0}}, subnets: [{` + subnet + `}]}`
	for name, test := range map[string]struct{ network, chosen, edit, cause, fix string }{
		"lower MTU":     {shared, "", `mtu: 1400`, "its mtu is unset", recreate},
		"higher MTU":    {shared, "", `mtu: 9000`, "eth0 has the MTU 1500", undo},
		"capabilities":  {shared, "", `device: {podCapabilities: None}`, "container app has NET_RAW", undo},
		"more of them":  {shared, "", `device: {podCapabilities: NetAdmin}`, "its device.podCapabilities", recreate},
		"default route": {shared, "", `routes: [{to: 0.0.0.0/0}]`, "whose eth0 has such a route", try},
		"converted":     {shared, `cni: {}`, `routes: [{to: 0.0.0.0/0}]`, "it lacks the network's route", recreate},
		"feature":       {shared, "", `interface: {features: {nonsense: true}}`, "if the NIC lacks nonsense", try},
		"strict":        {routed, "", `policy: {mode: Strict}`, "a Strict policy refuses container app", undo},
		"prebound VF":   {routed, `userspace: true`, `bandwidth: {egress: 1M}`, "no kernel interface", undo},
		"RDMA":          {routed, `rdma: true`, `bandwidth: {egress: 1M}`, "RDMA bypasses", undo},
		"own MTU":       {routed, `mtu: 1500`, `mtu: 1400`, "more than the 1400", undo},
	} {
		api := newFakeAPI(t, os.DevNull)
		network := editedNetwork(`{"namespaceSelector": {}}`).with(t, nil, test.network)
		class, config, err := network.startPod(t)
		require.NoError(t, err)
		api.runsPod(network.with(t, nil, test.edit), class, editedNetwork(config).with(t, nil, cmp.Or(test.chosen, "{}")))
		status := api.objects["ciliumnetworkdrivernodeconfigs"][0].Object["status"].(map[string]any)
		if reported, hasWish := status["wishes"].([]v2alpha1.WishStatus); hasWish {
			reported[0].NICs = []v2alpha1.NICStatus{{Manager: "macvlan", Name: "eth0", MaxMTU: 1500}}
		}
		pod, _ := api.ask(t)
		assert.Contains(t, pod, test.cause, name)
		assert.Contains(t, pod, test.fix, name)
	}
}

func TestNetworkDeletedUnderARunningPod(t *testing.T) {
	api := newFakeAPI(t, os.DevNull)
	network := editedNetwork(`{"namespaceSelector": {}}`)
	class, config, err := network.startPod(t)
	require.NoError(t, err)
	api.runsPod(network, class, config)
	delete(api.objects, "ciliumnetworkdrivernetworks")
	pod, _, err := api.run("pod", "shop/app")
	require.NoError(t, err)
	require.Contains(t, pod, "network data: it has been deleted")
	_, _, err = api.run("describe", "data", "-A")
	require.ErrorContains(t, err, `there is no network "data"`)
	require.ErrorContains(t, err, "cannot start again: shop/app")
}
