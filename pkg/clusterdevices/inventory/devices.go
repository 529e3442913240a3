// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package inventory lists the network devices of all nodes, with the pods that use them.
package inventory

import (
	"cmp"
	"context"
	"slices"
	"unique"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
)

// APIVersion is the apiVersion in JSON and YAML output.
const APIVersion = "ndev.networkdriver.cilium.io/v1alpha1"

// States of a device that has no entry in a claim's status. The values appear in JSON output and must not change.
const (
	// StateFree means that the device is not allocated to a claim.
	StateFree = "Free"
	// StateFull means that a parent has reached its limit of subinterfaces, or that a published PF has no VF left.
	StateFull = "Full"
	// StateAllocated means that the device is allocated, but the node has not prepared it yet.
	StateAllocated = "Allotted"
	// StateNotPublished means that the node deliberately does not publish the device.
	StateNotPublished = "NotOffered"
)

// conditionReady is the device condition in a claim's status whose reason tracks the device's progress into the pod.
const conditionReady = "Ready"

// transientReasons are the reasons for which a device is not Ready although nothing is wrong.
var transientReasons = []string{"Prepared", "Releasing"}

// Options filter devices. An empty field matches all devices.
type Options struct {
	Node, Pool, Network string
	// Namespace selects the devices of the claims in a namespace.
	Namespace string
	// Driver is the driver's name.
	Driver string
	// Unhealthy selects only devices that have a problem.
	Unhealthy bool
	// OnConfig and OnSlice see each object that is read, so that a caller need not read it again. They may be nil.
	OnConfig func(*v2alpha1.CiliumNetworkDriverNodeConfig)
	OnSlice  func(*resourceapi.ResourceSlice)
}

// DeviceList lists the devices of the nodes.
type DeviceList struct {
	metav1.TypeMeta `json:",inline"`

	Items []ListedDevice `json:"items"`
	// Unread lists the data that could not be read and is missing from the result.
	Unread []string `json:"unread,omitempty"`
}

// DeepCopyObject implements [runtime.Object]. The copy is shallow, which is enough because printers do not modify
// objects.
func (l *DeviceList) DeepCopyObject() runtime.Object {
	c := *l
	return &c
}

// ListedDevice is a device that a node publishes, deliberately does not publish, or has prepared for a claim.
type ListedDevice struct {
	Node string `json:"node"`
	// Pool is the configured name of the pool. It is empty for a device that is not published.
	Pool   string `json:"pool,omitempty"`
	Device string `json:"device"`
	Driver string `json:"driver"`
	// Manager is the device manager.
	Manager string `json:"manager,omitempty"`
	// PF is the interface name of a VF's PF. HostInterface is the device's own interface name on the host.
	PF            string `json:"pf,omitempty"`
	HostInterface string `json:"hostInterface,omitempty"`
	// State is one of the State constants, or the reason that the agent reports in the claim's status: Prepared,
	// Attached, Moved, Releasing or Failed.
	State string `json:"state"`
	// Reason explains why a device is not published.
	Reason string `json:"reason,omitempty"`
	// Use describes the claim that holds the device, or is nil.
	Use *Use `json:"use,omitempty"`
	// Problems lists what is wrong with the device.
	Problems []DeviceProblem `json:"problems,omitempty"`
}

// Use describes how a claim uses a device.
type Use struct {
	Namespace string `json:"namespace"`
	Claim     string `json:"claim"`
	Request   string `json:"request"`
	// Pod is the pod that has, or will get, the device. Waiting lists the other pods that the claim is reserved for.
	Pod     string   `json:"pod,omitempty"`
	Waiting []string `json:"waiting,omitempty"`
	// Interface, MAC and Addresses describe the device inside the pod.
	Interface string   `json:"interface,omitempty"`
	MAC       string   `json:"mac,omitempty"`
	Addresses []string `json:"addresses,omitempty"`
	// Learned are the interface's addresses from SLAAC, which are no endpoints.
	Learned []string `json:"learned,omitempty"`
	// ServiceAddresses are the addresses of Services that the interface holds.
	ServiceAddresses claimconfig.ServiceAddresses `json:"serviceAddresses,omitempty"`
	// DNSServers are those that the interface's DHCP lease offers.
	DNSServers []string `json:"dnsServers,omitempty"`
	// Network is the network that the device has joined.
	Network string `json:"network,omitempty"`
	VLAN    int    `json:"vlan,omitempty"`
	// EgressLimit and IngressLimit are the network's bandwidth limits in bits per second.
	EgressLimit  uint64 `json:"egressLimit,omitempty"`
	IngressLimit uint64 `json:"ingressLimit,omitempty"`
	// Settings are the claim parameters that configure the interface, as name=JSON.
	Settings []string `json:"settings,omitempty"`
	// Message is the message of the device's Ready condition.
	Message string `json:"message,omitempty"`
	// Notes say which policies isolate the pod, and what it can do beyond its network's checks. They are no problems.
	Notes []Note `json:"notes,omitempty"`

	// vf is the VF that the agent has chosen for a share of a PF.
	vf       string
	state    string
	problems []DeviceProblem
	// ready and since are the status of the Ready condition, and the time of its last change.
	ready bool
	since metav1.Time
}

// Note is a condition of a working device that its user should know.
type Note struct {
	Condition string `json:"condition"`
	Reason    string `json:"reason"`
	Message   string `json:"message,omitempty"`
}

// DeviceProblem is something that is wrong with a device.
type DeviceProblem struct {
	// Kind is taint, condition, agent or slice.
	Kind string `json:"kind"`
	// Name is the taint's key or the condition's type.
	Name string `json:"name"`
	// Value is the taint's value, or the condition's reason.
	Value string `json:"value,omitempty"`
	// Effect is the taint's effect, or the condition's status.
	Effect  string      `json:"effect,omitempty"`
	Message string      `json:"message,omitempty"`
	Since   metav1.Time `json:"since,omitzero"`
}

// String returns a short form of the problem, without spaces.
func (p DeviceProblem) String() string {
	switch p.Kind {
	case "taint":
		if p.Value != "" {
			return p.Name + "=" + p.Value + ":" + p.Effect
		}
		return p.Name + ":" + p.Effect
	case "slice":
		return "withdrawn"
	}
	return p.Name + "=" + p.Effect + "(" + p.Value + ")"
}

// Key identifies a device as the scheduler does. For a device that several claims share, Share identifies one claim's
// share.
type Key struct{ Driver, Pool, Device, Share string }

// Whole returns the key of the device, without the share.
func (k Key) Whole() Key {
	k.Share = ""
	return k
}

// name returns the name that the device or share has on its node.
func (k Key) name() string {
	if k.Share == "" {
		return k.Device
	}
	return k.Device + "-" + k.Share
}

// SharesOf maps each shared device to the keys of its allocated shares.
func SharesOf(uses map[Key]*Use) map[Key][]Key {
	shares := map[Key][]Key{}
	for k := range uses {
		if k.Share != "" {
			shares[k.Whole()] = append(shares[k.Whole()], k)
		}
	}
	return shares
}

// Node returns the device's node, which is the prefix of the published pool name.
func (k Key) Node() string {
	node, _ := split(k.Pool)
	return node
}

// List joins slices, claims and node configs.
func List(ctx context.Context, read *reader.Reader, o Options) (*DeviceList, error) {
	list := &DeviceList{TypeMeta: metav1.TypeMeta{APIVersion: APIVersion, Kind: "DeviceList"}, Items: []ListedDevice{}}
	nodes, err := readNodes(ctx, read, o)
	if err != nil {
		list.Unread = append(list.Unread, "the agents' state and unpublished devices: "+err.Error())
	}
	drivers := nodes.drivers()
	if o.Driver != "" {
		drivers = []string{o.Driver}
	}

	// Read the claims first, so that devices can be filtered as the slices arrive.
	uses, err := readUses(ctx, read, o.Namespace, drivers)
	if err != nil {
		return nil, err
	}
	add := func(d ListedDevice) {
		if agent := nodes[d.Node]; agent != nil && agent.Problem != nil {
			d.Problems = append(d.Problems, *agent.Problem)
		}
		if o.selects(&d) {
			list.Items = append(list.Items, d)
		}
	}
	shares := SharesOf(uses)
	published := map[Key]bool{}
	for _, driver := range drivers {
		if err := read.Slices(ctx, driver, o.Node, func(slice *resourceapi.ResourceSlice) {
			if o.OnSlice != nil {
				o.OnSlice(slice)
			}
			for _, device := range PublishedDevices(slice) {
				published[device.Key()] = true
				device.Visit(uses, shares, add)
			}
		}); err != nil {
			return nil, err
		}
	}
	for k, use := range uses {
		if !published[k.Whole()] {
			add(Unpublished(k, use))
		}
	}
	for _, node := range nodes {
		for _, d := range node.Skipped {
			if o.Driver == "" || o.Driver == d.Driver {
				add(d)
			}
		}
	}
	slices.SortFunc(list.Items, func(a, b ListedDevice) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Pool, b.Pool), cmp.Compare(a.Device, b.Device), cmp.Compare(a.Driver, b.Driver))
	})
	return list, nil
}

func (o *Options) selects(d *ListedDevice) bool {
	return (o.Node == "" || d.Node == o.Node) &&
		(o.Pool == "" || d.Pool == o.Pool) &&
		(o.Namespace == "" || d.Use != nil) &&
		(o.Network == "" || (d.Use != nil && d.Use.Network == o.Network)) &&
		(!o.Unhealthy || len(d.Problems) > 0)
}

// intern deduplicates a string that many separately decoded objects contain.
func intern(text string) string { return unique.Make(text).Value() }
