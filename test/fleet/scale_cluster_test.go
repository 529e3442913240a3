// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"path"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

const (
	// model is the name of the only real node, and modelTeam that of its pod's namespace.
	model, modelTeam = "model-node", "model-team"
	pluginUser       = "system:serviceaccount:kube-system:plugin"
	nodeConfigsPath  = customAPI + "/v2alpha1/" + v2alpha1.NodeConfigResource
)

// copies is a cluster whose nodes and pods are copies of a real agent's objects.
type copies struct {
	*realDriver
	nodes, networks, teams int
	// modelPod is the name of the real pod, and address is its address.
	modelPod string
	address  netip.Addr
	// pods and stopped count the copied pods and the agents that have stopped.
	pods, stopped int
	// ranges counts the pod ranges that nodes have.
	ranges int
}

// pluginRows has the arguments of each command. Half of all pods are on net-0, and the first two are in team-0.
var pluginRows = [][2]string{
	{"devices", ""}, {"--node", "--node node-1"}, {"-n", "-n team-1"}, {"list", "list"},
	{"status", "?status"},
	{"describe", "describe net-0"}, {"describe small", "describe net-1"}, {"describe missing", "!describe missing"},
	{"pod", "?pod team-0/pod-0"}, {"pod waiting", "?pod team-0/waiting"},
	{"policy", "?policy team-0/pod-0 team-0/pod-2 80"}, {"policy address", "?policy 10.0.0.12 team-0/pod-0 80"},
	{"create", "create spare --macvlan lan0 --subnet 192.0.2.0/24 -A --wait=false"},
	{"set gateway", "set net-0 --gateway 10.0.0.1 --dry-run"}, {"set namespaces", "?set net-1 --namespaces team-1 --dry-run"},
	{"delete", "delete spare"}, {"connectivity", "?connectivity net-0 -l name=node-1 --image probe --timeout 2s"},
	{"convert", "?convert"}, {"complete networks", "__complete describe n"}, {"complete nodes", "__complete --node n"},
	{"complete pods", "__complete pod team-0/"},
}

// operatorRows run in this order.
var operatorRows = []struct {
	name   string
	change func(*copies)
}{
	{"one network edited", func(c *copies) {
		c.patch(networksPath+"/net-1", fmt.Sprintf(`{"spec": {"mtu": %d}}`, 1300+c.pods%199))
	}},
	{"one node labeled", func(c *copies) {
		c.patch("/api/v1/nodes/node-1", fmt.Sprintf(`{"metadata": {"labels": {"changed": %q}}}`, uuid.NewUUID()))
	}},
	{"10 pods without policy", func(c *copies) { c.addPods(10) }},
	{"one agent stops", (*copies).stopAgent},
	{"10 new nodes", (*copies).addNodes},
	{"every tenant admits all", func(c *copies) {
		for team := range c.teams {
			c.addPolicy(fmt.Sprint("team-", team), "all", "net-0", "{namespaceSelector: {}}")
		}
	}},
	{"then 10 pods", func(c *copies) { c.addPods(10) }},
}

// operatorStart is a time after which a new operator is the leader, and either busy or done.
const operatorStart = 5 * time.Second

const restartRow, paddedRow = "operator/restart", "operator/padded claims"

var deviceRows = []string{
	"device/networks name it", "device/list", "device/status", "device/describe", "device/one agent stops",
}

func runCluster(b *testing.B, results *table, size int) {
	rows := []string{restartRow, paddedRow}
	for _, row := range operatorRows {
		rows = append(rows, "operator/"+row.name)
	}
	needsOperator := isSelected(rows...)
	for _, row := range pluginRows {
		rows = append(rows, "plugin/"+row[0])
	}
	if !isSelected(slices.Concat(rows, deviceRows, []string{defaultsRow, featuresRow})...) {
		return
	}
	c := startCopies(b, size)
	this := releases()[len(releases())-1]
	for _, r := range releases() {
		for _, row := range pluginRows {
			if row[0] == "status" && r.name != this.name { // The last release lacks the command.
				continue
			}
			// The command delete needs the network of create.
			if name := "plugin/" + row[0]; isSelected(name) || strings.Contains(row[1], " spare") {
				results.add(name, r, size, c.runPlugin(r, row[1]))
			}
		}
	}
	for _, r := range releases() {
		if needsOperator {
			c.runOperatorRows(r, func(row string, used cost) { results.add(row, r, size, used) })
		}
	}
	c.runFeatureRows(func(row string, r release, used cost) { results.add(row, r, size, used) })
	if isSelected(deviceRows...) {
		c.replaceOperator(this)
		time.Sleep(operatorStart)
		c.awaitQuiet(c.operatorPID)
		for i, used := range []cost{
			c.react((*copies).nameDevices), c.runPlugin(this, "list"), c.runPlugin(this, "?status"),
			c.runPlugin(this, "describe net-0"), c.react((*copies).stopAgent),
		} {
			results.add(deviceRows[i], this, size, used)
		}
	}
}

// runPlugin runs a command. It must succeed, or fail after "!". After "?", its exit status is a finding.
func (c *copies) runPlugin(r release, args string) cost {
	cmd := exec.CommandContext(c.tb.Context(), r.program("kubectl-ndev"), strings.Fields(strings.TrimLeft(args, "!?"))...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+c.kubeconfig(pluginUser, ""), "KUBECACHEDIR="+c.tb.TempDir())
	var out []byte
	var err error
	// The child's peak starts at that of this process, so that is reset.
	debug.FreeOSMemory()
	require.NoError(c.tb, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0))
	used := c.audited(pluginUser, func() { out, err = cmd.CombinedOutput() })
	if testing.Verbose() {
		c.tb.Logf("%s %s: %v\n%.400s", r.name, args, err, out)
	}
	if !strings.HasPrefix(args, "?") {
		require.Equal(c.tb, strings.HasPrefix(args, "!"), err != nil, "%s: %v: %.2000s", args, err, out)
	}
	require.NotZero(c.tb, used.requests, "%s: %s", args, out)
	used.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	used.peakMiB = float64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) / 1024
	return used
}

// react measures the operator from a change until it is quiet again.
func (c *copies) react(change func(*copies)) cost {
	used := c.measure(c.operatorPID, operatorUser, func() {
		change(c)
		c.awaitQuiet(c.operatorPID)
	})
	used.wall -= time.Second
	return used
}

func (c *copies) runOperatorRows(r release, add func(string, cost)) {
	add(restartRow, c.restart(r))
	for _, row := range operatorRows {
		if name := "operator/" + row.name; isSelected(name) {
			add(name, c.react(row.change))
		}
	}
	const padded = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"
	if isSelected(paddedRow) {
		before := c.peakMiB(c.operatorPID)
		used := c.react(func(c *copies) {
			for range 2 * c.nodes / 10 {
				c.mustCreate(padded, `{metadata: {generateName: padded-, annotations: {padding: %s}}, spec: {}}`,
					strings.Repeat("x", 250_000))
			}
		})
		used.beside = used.peakMiB / before
		add(paddedRow, used)
	}
	// The next operator starts from the same objects. This one would need many seconds to delete the peer sets.
	require.NoError(c.tb, syscall.Kill(c.operatorPID, syscall.SIGSTOP))
	c.deleteAll(padded)
	for team := range c.teams {
		c.deleteAll(policiesOf(fmt.Sprint("team-", team)))
	}
	c.deleteAll(customAPI + "/v2alpha1/" + v2alpha1.PeerSetResource)
}

func startCopies(b *testing.B, size int) *copies {
	c := &copies{realDriver: startScaleCluster(b), nodes: 100 * size, networks: 20 * size, teams: 8 * size}
	node := c.addRealNode(model)
	c.patch("/api/v1/nodes/"+model, `{"metadata": {"labels": {"name": "`+model+`"}}}`)
	c.startAgent(node, *agentProgram)
	c.addNamespace(modelTeam)
	c.patch(networksPath+"/"+network, `{"spec": {"policy": {}}}`)
	s := c.newSandbox(node)
	c.addPrimary(s, 0)
	c.place(s, modelTeam, network, 1)
	require.NoError(b, c.attach(s))
	var err error
	c.address, err = s.awaitAddress()
	require.NoError(b, err)
	c.modelPod = c.realDriver.pods[s].object.Name
	c.patch("/api/v1/namespaces/"+modelTeam+"/pods/"+c.modelPod+"/status", `{"status": {"phase": "Running"}}`)
	c.awaitUsed(1)
	c.awaitServing(1)

	require.NoError(b, syscall.Kill(c.operatorPID, syscall.SIGSTOP)) // It would create the NodeConfigs itself.
	for team := range c.teams {
		c.addNamespace(fmt.Sprint("team-", team))
	}
	for i := range c.networks {
		c.addNetwork(fmt.Sprint("net-", i),
			fmt.Sprintf(`namespaceSelector: {}, policy: {}, pools: [pool], subnets: [{cidr: 10.%d.0.0/16}]`, i))
	}
	// The real node's digest is wrong for a copy, so the operator would ask all copies to check, in any later row.
	var config v2alpha1.CiliumNetworkDriverNodeConfig
	c.get(path.Join(nodeConfigsPath, model), &config)
	digest := config.Status.AddressDigest
	require.NotEmpty(b, digest)
	c.copyObjects(c.nodes, func(i int) []string { return []string{model, fmt.Sprint("node-", i), digest, ""} }, map[string]string{
		"/api/v1/nodes": "minions", customAPI + "/v2/ciliumnodes": "cilium.io/ciliumnodes",
		nodeConfigsPath: "cilium.io/" + v2alpha1.NodeConfigResource,
		"/apis/resource.k8s.io/v1/resourceslices": "resourceslices",
	})
	for i := range c.nodes {
		spec, status := c.nextRanges()
		c.patch(fmt.Sprint("/api/v1/nodes/node-", i), `{"spec": `+spec+`}`)
		c.patch(fmt.Sprint("/api/v1/nodes/node-", i, "/status"), `{"status": `+status+`}`)
	}
	c.addPods(5 * c.nodes)
	for i := range c.networks {
		c.mustCreate("/apis/k8s.cni.cncf.io/v1/namespaces/team-0/network-attachment-definitions", `{apiVersion: k8s.cni.cncf.io/v1,
			kind: NetworkAttachmentDefinition, metadata: {name: old-%d}, spec: {config: '{"type": "macvlan", "master": "eth1",
			"ipam": {"type": "whereabouts", "range": "172.20.%[1]d.0/24"}}'}}`, i)
	}
	waiting := newPod("waiting", "")
	_, err = c.admin.CoreV1().Pods("team-0").Create(b.Context(), waiting, metav1.CreateOptions{})
	require.NoError(b, err)
	c.replaceOperator(releases()[len(releases())-1])
	c.awaitServing(c.nodes + 1)
	c.awaitQuiet(c.operatorPID)
	return c
}

// nextRanges returns the spec and the status of a Node with the next pod range and the next address.
func (c *copies) nextRanges() (spec, status string) {
	high := c.ranges >> 8
	low := c.ranges & 0xff
	c.ranges++
	return fmt.Sprintf(`{"podCIDRs": ["100.%d.%d.0/24"], "podCIDR": "100.%[1]d.%[2]d.0/24"}`, 64+high, low),
		fmt.Sprintf(`{"addresses": [{"type": "InternalIP", "address": "198.18.%d.%d"}]}`, high, low)
}

// addNodes is the worst case for the cluster's ranges, because no agent reports the subnet of these nodes.
func (c *copies) addNodes() {
	for range 10 {
		spec, status := c.nextRanges()
		c.mustCreate("/api/v1/nodes", `{metadata: {generateName: new-}, spec: %s, status: %s}`, spec, status)
	}
	time.Sleep(2 * time.Second) // The operator is quiet while it collects such changes.
}

// addPods copies the real pod with its claim and its address.
func (c *copies) addPods(count int) {
	first := c.pods
	c.pods += count
	c.copyObjects(count, func(i int) []string {
		i += first
		net := i % 2 * (1 + i/2%(c.networks-1))
		team := i / 4 % c.teams
		address := netip.AddrFrom4([4]byte{10, byte(net), byte((10 + i) >> 8), byte(10 + i)})
		name := fmt.Sprint("net-", net)
		return []string{
			v2alpha1.AddressName(network, c.address), v2alpha1.AddressName(name, address),
			c.address.String() + "/20", address.String() + "/16", "172.16.0.0/20", fmt.Sprintf("10.%d.0.0/16", net),
			c.address.String(), address.String(), v2alpha1.AddressBlock(c.address), v2alpha1.AddressBlock(address),
			model, fmt.Sprint("node-", i%c.nodes), modelTeam, fmt.Sprint("team-", team),
			c.modelPod, fmt.Sprint("pod-", i), network, name,
		}
	}, map[string]string{
		"/api/v1/namespaces/" + modelTeam + "/pods":                            "pods",
		"/apis/resource.k8s.io/v1/namespaces/" + modelTeam + "/resourceclaims": "resourceclaims",
		customAPI + "/v2alpha1/" + v2alpha1.AddressResource + "/" + v2alpha1.AddressName(network, c.address): "cilium.io/" +
			v2alpha1.AddressResource,
	})
}

var uidPattern = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// copyObjects stores copies of one object of each kind, with replaced texts and new UIDs. kinds maps an object's path,
// or that of a collection with only this object, to the kind's directory in etcd.
func (c *copies) copyObjects(count int, replacements func(i int) []string, kinds map[string]string) {
	originals := map[string]string{}
	for from, dir := range kinds {
		object := &unstructured.Unstructured{}
		c.get(from, &object.Object)
		if list, err := object.ToList(); err == nil && object.IsList() {
			require.Len(c.tb, list.Items, 1, from)
			object = &list.Items[0]
			object.SetAPIVersion(list.GetAPIVersion())
			object.SetKind(strings.TrimSuffix(list.GetKind(), "List"))
		}
		object.SetResourceVersion("")
		text, err := json.Marshal(object)
		require.NoError(c.tb, err)
		originals[path.Join("/registry", dir, object.GetNamespace(), object.GetName())] = string(text)
	}
	uids := uidPattern.FindAllString(strings.Join(slices.Collect(maps.Values(originals)), ""), -1)
	values := map[string][]byte{}
	for i := range count {
		pairs := replacements(i)
		for _, uid := range uids { // The first pair of a UID counts, so owners and their objects still match.
			pairs = append(pairs, uid, string(uuid.NewUUID()))
		}
		replacer := strings.NewReplacer(pairs...)
		for key, text := range originals {
			values[replacer.Replace(key)] = []byte(replacer.Replace(text))
		}
	}
	c.store(values)
}

func (c *cluster) get(path string, into any) {
	body, err := c.admin.RESTClient().Get().AbsPath(path).SetHeader("Accept", "application/json").DoRaw(c.tb.Context())
	require.NoError(c.tb, err, path)
	require.NoError(c.tb, json.Unmarshal(body, into))
}

func (c *cluster) patch(path, patch string) {
	require.NoError(c.tb, c.admin.RESTClient().Patch(kubetypes.MergePatchType).AbsPath(path).Body([]byte(patch)).
		Do(c.tb.Context()).Error(), path)
}

// awaitServing waits until that many nodes serve each network.
func (c *copies) awaitServing(nodes int) {
	for began := time.Now(); ; time.Sleep(5 * tick) {
		var list v2alpha1.CiliumNetworkDriverNetworkList
		c.get(networksPath, &list)
		i := slices.IndexFunc(list.Items, func(n v2alpha1.CiliumNetworkDriverNetwork) bool {
			return n.Status.ObservedGeneration != n.Generation || ptr.Deref(n.Status.ServingNodes, 0) != int32(nodes)
		})
		if i < 0 {
			return
		}
		require.Less(c.tb, time.Since(began), time.Duration(30+c.nodes/5)*time.Second, "%+v", list.Items[i])
	}
}

func (c *copies) stopAgent() {
	c.stopped++
	c.patch(fmt.Sprint(nodeConfigsPath, "/node-", c.nodes-c.stopped, "/status"), `{"status": {"conditions": [{"type": "Ready",
		"status": "False", "reason": "AgentStopped", "message": "", "lastTransitionTime": "2020-01-01T00:00:00Z"}]}}`)
	c.awaitServing(c.nodes + 1 - c.stopped)
}

// nameDevices replaces the pool of each network with spec.device. Each copied node then reports like the real one.
func (c *copies) nameDevices() {
	for i := range c.networks {
		c.patch(fmt.Sprint(networksPath, "/net-", i), `{"spec": {"pools": null, "deviceClass": {},
			"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "team-0"}},
			"device": {"macvlan": {"ifName": "`+parentName+`"}}}}`)
	}
	var configs v2alpha1.CiliumNetworkDriverNodeConfigList
	var status v2alpha1.CiliumNetworkDriverNodeConfigStatus
	require.Eventually(c.tb, func() bool {
		configs.Items = nil
		c.get(nodeConfigsPath, &configs)
		status = configs.Items[0].Status // The real node is first by its name.
		return len(status.Wishes) > 0 && !slices.ContainsFunc(configs.Items,
			func(n v2alpha1.CiliumNetworkDriverNodeConfig) bool { return len(n.Wishes) == 0 })
	}, 2*time.Minute, time.Second)
	each(c.tb, configs.Items[1:], 8, func(n v2alpha1.CiliumNetworkDriverNodeConfig) error {
		n.Status.Wishes = status.Wishes
		n.Status.ObservedGeneration = n.Generation
		patch, err := json.Marshal(map[string]any{"status": n.Status})
		c.patch(path.Join(nodeConfigsPath, n.Name, "status"), string(patch))
		return err
	})
	c.awaitServing(c.nodes + 1 - c.stopped)
}
