// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/cilium/networkdriver/test/hostnode"
)

const (
	whereaboutsModule = "github.com/k8snetworkplumbingwg/whereabouts"
	whereaboutsDir    = repository + "/test/lab/components/whereabouts"
	crdAPI            = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	nadCRD            = `
metadata: {name: network-attachment-definitions.k8s.cni.cncf.io}
spec:
  group: k8s.cni.cncf.io
  scope: Namespaced
  names: {plural: network-attachment-definitions, kind: NetworkAttachmentDefinition}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}`
)

// whereabouts gives pods their interfaces through the macvlan plugin and the IPAM plugin whereabouts.
type whereabouts struct {
	*cluster
	title string
	// namespace is separate for each mode, because the plugin lists all pools of its namespace in each call.
	namespace string
	plugins   string
	config    string
	// poolOf returns the IPPool that has an address, and that pool's range.
	poolOf func(netip.Addr) (string, netip.Prefix)
	pods   map[*sandbox]string
	// cpuNanoseconds is the CPU time of all plugins that have exited.
	cpuNanoseconds atomic.Int64
}

// installWhereabouts returns the plugin in its default mode, and with a slice of the subnet for each node.
func (c *cluster) installWhereabouts(subnet netip.Prefix, sliceBits int) (plain, sliced *whereabouts) {
	macvlan := build(c.tb, repository+"/test/lab/components/cni", "github.com/containernetworking/plugins/plugins/main/macvlan")
	plugins := filepath.Dir(macvlan)
	require.NoError(c.tb, os.Symlink(build(c.tb, whereaboutsDir, whereaboutsModule+"/cmd"), filepath.Join(plugins, "whereabouts")))
	c.installWhereaboutsCRDs()

	plain = c.newWhereabouts("whereabouts", "plain", plugins, subnet, "")
	plain.poolOf = func(netip.Addr) (string, netip.Prefix) { return poolName("", subnet), subnet }
	sliced = c.newWhereabouts("whereabouts with node slices", "sliced", plugins, subnet, fmt.Sprint("/", sliceBits))
	nodes := sliced.assignSlices()
	sliced.poolOf = func(addr netip.Addr) (string, netip.Prefix) {
		slice := netip.PrefixFrom(addr, sliceBits).Masked()
		return poolName(nodes[slice]+"-", slice), slice
	}
	return plain, sliced
}

func poolName(prefix string, subnet netip.Prefix) string {
	return prefix + strings.ReplaceAll(subnet.String(), "/", "-")
}

func (c *cluster) installWhereaboutsCRDs() {
	list := exec.CommandContext(c.tb.Context(), "go", "list", "-m", "-f", "{{.Dir}}", whereaboutsModule)
	list.Dir = whereaboutsDir
	source, err := list.Output()
	require.NoError(c.tb, err)
	files, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(source)), "doc/crds/whereabouts.*.yaml"))
	require.NoError(c.tb, err)
	require.NotEmpty(c.tb, files)
	for _, file := range files {
		crd, err := os.ReadFile(file)
		require.NoError(c.tb, err)
		require.NoError(c.tb, c.create(crdAPI, string(crd)))
	}
	require.NoError(c.tb, c.create(crdAPI, nadCRD))
}

func (c *cluster) newWhereabouts(title, namespace, plugins string, subnet netip.Prefix, sliceSize string) *whereabouts {
	w := &whereabouts{cluster: c, title: title, namespace: namespace, plugins: plugins, pods: map[*sandbox]string{}}
	require.NoError(c.tb, c.create("/api/v1/namespaces", `{metadata: {name: `+namespace+`}}`))
	settings := filepath.Join(c.tb.TempDir(), "whereabouts.conf")
	require.NoError(c.tb, os.WriteFile(settings,
		fmt.Appendf(nil, `{"kubernetes": {"kubeconfig": %q}, "log_level": "error"}`, c.kubeconfig(w.user(), namespace)), 0o600))
	w.config = fmt.Sprintf(`{"cniVersion": "0.4.0", "name": %q, "type": "macvlan", "master": %q, "mode": "bridge",
		"ipam": {"type": "whereabouts", "range": %q, "node_slice_size": %q, "configuration_path": %q}}`,
		network, parentName, subnet, sliceSize, settings)
	return w
}

// assignSlices starts the controller of node slices, and returns the node of each slice.
func (w *whereabouts) assignSlices() map[netip.Prefix]string {
	require.EventuallyWithT(w.tb, func(t *assert.CollectT) {
		require.NoError(t, w.create("/apis/k8s.cni.cncf.io/v1/namespaces/"+w.namespace+"/network-attachment-definitions", fmt.Sprintf(
			`{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {name: %s}, spec: {config: %q}}`,
			network, w.config)))
	}, patience, tick)
	controller := exec.CommandContext(w.tb.Context(), build(w.tb, whereaboutsDir, whereaboutsModule+"/cmd/nodeslicecontroller"),
		"-kubeconfig", w.plane.Kubeconfig())
	controller.Env = append(os.Environ(), "WHEREABOUTS_NAMESPACE="+w.namespace)
	hostnode.StartDaemon(w.tb, controller)
	var pool struct {
		Status struct {
			Allocations []struct {
				NodeName   string
				SliceRange netip.Prefix
			}
		}
	}
	require.EventuallyWithT(w.tb, func(t *assert.CollectT) {
		body, err := w.admin.RESTClient().Get().AbsPath(w.path("nodeslicepools"), network).DoRaw(w.tb.Context())
		require.NoError(t, errors.Join(err, json.Unmarshal(body, &pool)))
		require.NotEmpty(t, pool.Status.Allocations)
	}, patience, tick)
	nodes := map[netip.Prefix]string{}
	for _, a := range pool.Status.Allocations {
		nodes[a.SliceRange] = a.NodeName
	}
	return nodes
}

func (w *whereabouts) path(resource string) string {
	return "/apis/whereabouts.cni.cncf.io/v1alpha1/namespaces/" + w.namespace + "/" + resource
}

func (w *whereabouts) name() string { return w.title }
func (w *whereabouts) user() string {
	return "system:serviceaccount:kube-system:whereabouts-" + w.namespace
}
func (w *whereabouts) cpuSeconds() float64 { return time.Duration(w.cpuNanoseconds.Load()).Seconds() }

// fill writes the objects that the plugin would have written for the addresses.
func (w *whereabouts) fill(taken []netip.Addr) {
	const object = `{apiVersion: whereabouts.cni.cncf.io/v1alpha1, kind: %s, metadata: {name: %q}, spec: %s}`
	pools, reservations := w.path("ippools"), w.path("overlappingrangeipreservations")
	w.deleteAll(pools)
	w.deleteAll(reservations)
	number := func(addr netip.Addr) uint32 { return binary.BigEndian.Uint32(addr.AsSlice()) }
	allocations := map[netip.Prefix][]string{}
	for _, addr := range taken {
		_, subnet := w.poolOf(addr)
		allocations[subnet] = append(allocations[subnet], fmt.Sprintf(`"%d": {id: %q, podref: "default/pod-%s", ifname: %s}`,
			number(addr)-number(subnet.Addr()), uuid.NewUUID(), addr, podIfName))
	}
	for subnet, entries := range allocations {
		name, _ := w.poolOf(subnet.Addr())
		require.NoError(w.tb, w.create(pools, fmt.Sprintf(object, "IPPool", name,
			fmt.Sprintf(`{range: %s, allocations: {%s}}`, subnet, strings.Join(entries, ", ")))))
	}
	each(w.tb, taken, 8, func(addr netip.Addr) error {
		return w.create(reservations, fmt.Sprintf(object, "OverlappingRangeIPReservation", addr,
			fmt.Sprintf(`{podref: "default/pod-%s", ifname: %s}`, addr, podIfName)))
	})
}

func (w *whereabouts) schedule(sandboxes []*sandbox) {
	for _, s := range sandboxes {
		w.pods[s] = string(uuid.NewUUID())
	}
}

func (w *whereabouts) attachAround(s *sandbox, buildSandbox func()) error {
	buildSandbox()
	return w.call("ADD", s)
}

func (w *whereabouts) terminate([]*sandbox)     {}
func (w *whereabouts) release(s *sandbox) error { return w.call("DEL", s) }
func (w *whereabouts) awaitReleased(int)        {}

// call runs the macvlan plugin on the pod's node, as Multus does.
func (w *whereabouts) call(command string, s *sandbox) error {
	plugin := exec.CommandContext(w.tb.Context(), filepath.Join(w.plugins, "macvlan"))
	plugin.Stdin = strings.NewReader(w.config)
	plugin.Env = []string{
		"CNI_COMMAND=" + command, "CNI_CONTAINERID=" + w.pods[s], "CNI_NETNS=" + s.path, "CNI_IFNAME=" + podIfName,
		"CNI_PATH=" + w.plugins, "CNI_ARGS=IgnoreUnknown=1;K8S_POD_NAMESPACE=default;K8S_POD_NAME=" + w.pods[s],
		"NODENAME=" + s.node.name,
	}
	return s.node.run(func() error {
		out, err := plugin.Output()
		if state := plugin.ProcessState; state != nil {
			w.cpuNanoseconds.Add(int64(state.UserTime() + state.SystemTime())) // this includes the IPAM plugin
		}
		if err != nil {
			return fmt.Errorf("%s: %w: %s", command, err, out)
		}
		return nil
	})
}
