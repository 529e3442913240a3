// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/ndev/agents"
	"github.com/cilium/networkdriver/pkg/ndev/status"
	"github.com/cilium/networkdriver/pkg/problem/problemtest"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// patch applies a merge patch to the first object of a resource.
func (a *fakeAPI) patch(resource, patch string) {
	object := a.objects[resource][0]
	before, err := object.MarshalJSON()
	require.NoError(a.t, err)
	require.NoError(a.t, object.UnmarshalJSON(editedNetwork(before).with(a.t, nil, patch)))
}

func (a *fakeAPI) add(resource, text string) {
	object := &unstructured.Unstructured{}
	require.NoError(a.t, yaml.Unmarshal([]byte(text), &object.Object))
	a.objects[resource] = append(a.objects[resource], object)
}

// givePools makes the node of [fakeAPI.runsPod] serve with the pools a and b.
func (a *fakeAPI) givePools() {
	a.patch(v2alpha1.NodeConfigResource, `{spec: {pools: [{name: a, filter: {}}, {name: b, filter: {}}]},
  status: {pools: [{name: a, devices: 1}, {name: b, devices: 1}]}}`)
	a.objects["resourceslices"] = nil
	a.objects["ciliumnodes"] = a.objects["nodes"]
	for _, pool := range []string{"a", "b"} {
		a.add("resourceslices", fmt.Sprintf(`{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: %s},
  spec: {driver: networkdriver.cilium.io, nodeName: node1, pool: {name: node1/%[1]s},
    devices: [{name: vf, attributes: {pool: {string: %[1]s}, pfName: {string: eth0}}}]}}`, pool))
	}
}

// newHealthyCluster has the network data with the pod shop/app. chosen is a patch for the record of its device.
func newHealthyCluster(t *testing.T, chosen string) *fakeAPI {
	api := newFakeAPI(t, os.DevNull)
	network := editedNetwork(`{"namespaceSelector": {}}`).with(t, nil, routed)
	class, config, err := network.startPod(t)
	require.NoError(t, err)
	api.runsPod(network, class, editedNetwork(config).with(t, nil, chosen))
	api.givePools()
	for _, component := range []string{"operator", "agent"} {
		api.add("pods", fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: kube-system,
    labels: {app.kubernetes.io/name: cilium-network-driver, app.kubernetes.io/component: %[1]s}},
  spec: {nodeName: node1, hostNetwork: true, containers: [{name: a, image: "localhost:5000/%[1]s:v1.2.3"}]},
  status: {phase: Running, conditions: [{type: Ready, status: "True"}]}}`, component))
	}
	return api
}

func (a *fakeAPI) setCondition(condition string) {
	devices, _, _ := unstructured.NestedFieldNoCopy(a.objects["resourceclaims"][0].Object, "status", "devices")
	device := devices.([]any)[0].(map[string]any)
	var added any
	require.NoError(a.t, yaml.Unmarshal([]byte(condition), &added))
	device["conditions"] = append(device["conditions"].([]any), added)
}

// addWaitingPod adds a pod whose claim template does not exist.
func (a *fakeAPI) addWaitingPod(name, metadata string) {
	a.add("pods", `{apiVersion: v1, kind: Pod, metadata: {name: `+name+`, namespace: shop, `+metadata+`},
  spec: {resourceClaims: [{name: net, resourceClaimTemplateName: dta}]}, status: {phase: Pending}}`)
}

func (a *fakeAPI) status(args ...string) (*status.Status, int) {
	out, errOut, err := a.run(append([]string{"status", "-o", "json"}, args...)...)
	require.Empty(a.t, errOut)
	s := &status.Status{}
	require.NoError(a.t, json.Unmarshal([]byte(out), s))
	return s, ExitStatus(err)
}

func TestStatusOfAHealthyCluster(t *testing.T) {
	api := newHealthyCluster(t, "{}")
	api.patch(v2alpha1.NodeConfigResource, `{metadata: {annotations: {networkdriver.cilium.io/cluster-ranges:
  '{"services": ["10.96.0.0/12"], "nodes": ["192.168.1.0/24"]}'}}, status: {routing: {hasClusterCIDRs: true}}}`)
	out, errOut, err := api.run("status")
	require.NoError(t, err)
	require.Empty(t, errOut)
	require.Equal(t, `Agents:    1/1 ready, version v1.2.3
Operator:  1/1 ready, version v1.2.3
Ranges:    pods unknown; Services 10.96.0.0/12; nodes 192.168.1.0/24; and clusterCIDRs
Networks:  1/1 ready on all their nodes
Pods:      1/1 work with their devices

All is well.
`, out)
}

func TestStatusDoesNotWaitForAnOperatorThatIsTurnedOff(t *testing.T) {
	api := newHealthyCluster(t, "{}")
	api.objects["pods"] = api.objects["pods"][len(api.objects["pods"])-1:] // Only the agent's pod stays.
	api.objects[v2alpha1.NetworkResource] = nil
	api.objects["resourceclaims"] = nil
	s, exit := api.status("--wait", "--timeout=1ms")
	require.Zero(t, exit)
	require.True(t, s.Has(status.Warning))

	api.patch(v2alpha1.NodeConfigResource, `{metadata: {labels: {`+v2alpha1.LabelManagedBy+`: `+v2alpha1.ManagedByOperator+`}}}`)
	_, exit = api.status("--wait", "--timeout=1ms")
	require.NotZero(t, exit, "a generated config needs the operator")
}

func TestStatusIgnoresTheDropsOfALimit(t *testing.T) {
	api := newHealthyCluster(t, "{}")
	drops := traffic.Notices{Egress: 7}
	api.setCondition(fmt.Sprintf(`{type: FramesDropped, status: "True", reason: %s, message: %q}`,
		drops.Reason(), problemtest.Reword(drops.String())))
	s, exit := api.status("--strict")
	require.Empty(t, s.Problems)
	require.Zero(t, exit)
}

func TestStatusNamesEachState(t *testing.T) {
	const otherSubnet = `{spec: {subnets: [{cidr: 10.5.0.0/24, gateway: 10.5.0.1}]}}`
	patch := func(resource, patch string) func(*fakeAPI) { return func(a *fakeAPI) { a.patch(resource, patch) } }
	reports := func(condition string) func(*fakeAPI) { return func(a *fakeAPI) { a.setCondition(condition) } }
	lost := func(reason string) func(*fakeAPI) {
		return reports(`{type: Healthy, status: "False", message: it is gone, reason: ` + reason + `}`)
	}
	silent := func(gateway string) func(*fakeAPI) {
		return reports(fmt.Sprintf(`{type: FramesDropped, status: "True", reason: GatewaySilent, message: %q}`,
			traffic.Notices{SilentGateway: netip.MustParseAddr(gateway)}))
	}
	isNotReady := func(pod int) func(*fakeAPI) {
		return func(a *fakeAPI) { delete(a.objects["pods"][pod].Object["status"].(map[string]any), "conditions") }
	}
	for name, test := range map[string]struct {
		chosen   string
		change   func(*fakeAPI)
		severity status.Severity
		want     string
	}{
		"lost lease": {"{}", reports(`{type: Healthy, status: "False", reason: LeaseLost, message: it has ended}`),
			status.Error, `reports LeaseLost(?s:.*)Next: +kubectl ndev pod shop/app`},
		"removed address": {"{}", lost("AddressLost"), status.Mistake, "reports AddressLost"},
		"removed route":   {"{}", lost("RouteLost"), status.Mistake, "reports RouteLost"},
		"link set down":   {"{}", lost("InterfaceDown"), status.Mistake, "reports InterfaceDown"},
		"dead router": {"{}", silent("10.0.0.1"),
			status.Error, `reports GatewaySilent(?s:.*)kubectl ndev connectivity data`},
		"own route": {"{}", silent("10.0.0.99"), status.Mistake, "reports GatewaySilent"},
		"new spec": {"{}", patch(v2alpha1.NetworkResource, `metadata: {generation: 2}`),
			status.Pending, "the operator has not seen"},
		"operator missing": {"{}", func(a *fakeAPI) { a.removePod("operator") },
			status.Error, "the operator has no pod"},
		"former subnet": {"{}", patch(v2alpha1.NetworkResource, otherSubnet),
			status.Warning, `is in none of the subnets(?s:.*)Fix: +recreate the pod`},
		"cannot restart": {`{addresses: [10.0.0.10]}`, patch(v2alpha1.NetworkResource, otherSubnet),
			status.Error, `a recreated pod would not start(?s:.*)Fix: +undo the change, or first change`},
		"deleted network": {"{}", func(a *fakeAPI) { delete(a.objects, v2alpha1.NetworkResource) },
			status.Error, "network data: it has been deleted"},
		"conflict": {"{}", patch(v2alpha1.NetworkResource,
			`status: {conditions: [{type: Ready, status: "False", reason: Conflicting, message: it overlaps b}]}`),
			status.Error, `0/1 ready on(?s:.*)it overlaps b\n +Network: data`},
		"agent gone": {"{}", patch(v2alpha1.NodeConfigResource,
			`status: {conditions: [{type: Ready, status: Unknown, reason: AgentGone}]}`),
			status.Error, `Agents: +0/1(?s:.*)\n\nError: +the agent is not ready \(AgentGone\)\n +Node: +node1`},
		"agent crashed": {"{}", isNotReady(2),
			status.Error, "the agent's pod is not ready"},
		"operator down": {"{}", isNotReady(1),
			status.Error, "no pod of the operator is ready"},
		"agent without a pod": {"{}", func(a *fakeAPI) { a.removePod("agent"); a.removePod("operator") },
			status.Error, `Agents: +0/1(?s:.*)Networks: +0/1(?s:.*)the node has no pod of the agent\n +Node: +node1`},
		"agent on another node": {"{}", func(a *fakeAPI) {
			a.objects["pods"][2].Object["spec"].(map[string]any)["nodeName"] = "node2"
		}, status.Error, `Agents: +1/2(?s:.*)the node has no pod of the agent\n +Node: +node1`},
		"unreadable networks": {"{}", func(a *fakeAPI) { a.denied[v2alpha1.NetworkResource] = true },
			status.Error, "could not read the networks"},
		"unmet config": {"{}", patch(v2alpha1.NodeConfigResource,
			`status: {problems: [{reason: ConfigNotMet, impact: Degraded, message: eth9 is missing}]}`),
			status.Error, `eth9 is missing(?s:.*)kubectl describe ndnc node1`},
		"unreadable nodes": {"{}", func(a *fakeAPI) { a.denied[v2alpha1.NodeConfigResource] = true },
			status.Error, "could not read the nodes"},
		"no template": {"{}", func(a *fakeAPI) { a.addWaitingPod("typo", "") },
			status.Mistake, `1/2 work(?s:.*)no ResourceClaimTemplate dta`},
		"new pod": {"{}", func(a *fakeAPI) { a.addWaitingPod("new", `creationTimestamp: "2026-12-01T11:59:55Z"`) },
			status.Pending, "shop/new"},
	} {
		t.Run(name, func(t *testing.T) {
			api := newHealthyCluster(t, test.chosen)
			s, exit := api.status()
			require.Empty(t, s.Problems)
			require.Zero(t, exit)
			test.change(api)
			out, _, _ := api.run("status")
			require.Regexp(t, test.want, out)
			s, exit = api.status()
			require.Equal(t, test.severity, s.Problems[0].Severity, out)
			require.Equal(t, map[status.Severity]int{status.Error: 2}[test.severity], exit)
			_, exit = api.status("--strict", "--wait", "--timeout=1ms")
			require.Equal(t, test.severity != status.Warning, exit == 2)

			verdict := api.verdict()
			for _, resource := range []string{"resourceclaims", v2alpha1.NodeConfigResource, v2alpha1.NetworkResource} {
				for _, object := range api.objects[resource] {
					problemtest.RewordAll(object.Object, problemtest.Reword)
				}
			}
			require.Equal(t, verdict, api.verdict(), "in other words")
		})
	}
}

// verdict returns the exit status of the command status, and the severity of each problem.
func (a *fakeAPI) verdict() string {
	s, exit := a.status()
	verdict := fmt.Sprint(exit)
	for _, p := range s.Problems {
		verdict += " " + string(p.Severity)
	}
	return verdict
}

func TestStatusCountsNoFailedReadAsAMistake(t *testing.T) {
	for _, failing := range []string{"pods", "resourceclaimtemplates", "namespaces"} {
		for metadata, want := range map[string][2]string{
			"": {"0 Mistake", "2 Error Error"},
			`creationTimestamp: "2026-12-01T11:59:55Z"`: {"0 Pending", "2 Error Pending"},
		} {
			api := newHealthyCluster(t, "{}")
			api.addWaitingPod("typo", metadata)
			require.Equal(t, want[0], api.verdict())
			api.fails = func(resource string, isList bool) bool { return resource == failing && !isList }
			require.Equal(t, want[1], api.verdict(), failing)
		}
	}
}

func TestStatusCountsNoFailedReadAsWell(t *testing.T) {
	api := newHealthyCluster(t, "{}")
	api.patch(v2alpha1.NetworkResource, `spec: {namespaceSelector: {matchLabels: {team: other}}}`)
	api.fails = func(resource string, _ bool) bool { return resource == "namespaces" }
	out, _, err := api.run("status")
	require.Contains(t, out, "could not read the labels")
	require.Equal(t, 2, ExitStatus(err))
}

func TestStatusTrustsARunningOperatorAboutAgentsOutsidePods(t *testing.T) {
	api := newHealthyCluster(t, "{}")
	api.removePod("agent")
	require.Equal(t, "0", api.verdict())
}

func TestStatusCountsNoAgentWithAVoidToken(t *testing.T) {
	api := newHealthyCluster(t, "{}")
	unstructured.RemoveNestedField(api.objects["resourceclaims"][0].Object, "status", "devices")
	api.add("events", `{apiVersion: v1, kind: Event, metadata: {name: a, namespace: shop}, type: Warning,
  involvedObject: {uid: "`+string(api.objects["pods"][0].GetUID())+`"}, reason: FailedPrepareDynamicResources,
  message: "NodePrepareResources: rpc error: desc = get resource claims: retrieve claim shop/a: Unauthorized"}`)
	out, _, _ := api.run("status")
	require.Regexp(t, `Agents: +0/1(?s:.*)rejects the agent's token(?s:.*)Fix: +delete the agent's pod`, out)
}

func TestStatusOfANetworkWhoseNodeIsGone(t *testing.T) {
	api := newHealthyCluster(t, "{}")
	api.add(v2alpha1.NetworkResource, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork,
  metadata: {name: lan}, spec: {deviceClass: {}, device: {macvlan: {ifName: eth1}}},
  status: {conditions: [{type: Serving, status: "False", reason: NoNodes}]}}`)
	out, _, _ := api.run("status")
	require.Regexp(t, `Warning: +the operator has found no node for network lan(?s:.*)Fix: +add or label a node`, out)
}

func (a *fakeAPI) removePod(name string) {
	a.only("pods", func(pod *unstructured.Unstructured) bool { return pod.GetName() != name })
}

func TestStatusOfAFreshInstallation(t *testing.T) {
	api := newHealthyCluster(t, "{}")
	api.removePod("app")
	for _, resource := range []string{
		v2alpha1.NetworkResource, v2alpha1.NodeConfigResource, "resourceclaims", "resourceslices",
	} {
		delete(api.objects, resource)
	}
	expect := func(want string, wantExit int) {
		t.Helper()
		out, _, err := api.run("status", "--wait", "--timeout=1ms")
		require.Regexp(t, want, out)
		require.Equal(t, wantExit, ExitStatus(err), out)
	}
	expect(`Agents: +1/1(?s:.*)All is well`, 0)
	for _, pod := range api.objects["pods"] {
		pod.SetLabels(map[string]string{"app.kubernetes.io/name": "cilium-" + pod.GetName()})
		pod.SetAnnotations(map[string]string{agents.InsideAnnotation: "1"})
	}
	expect(`Operator: +1/1(?s:.*)All is well`, 0)
	delete(api.objects["pods"][1].Object["status"].(map[string]any), "conditions")
	expect(`Agents: +0/1(?s:.*)Error: +the agent's pod is not ready\n +Node: +node1`, 2)
	api.removePod("agent")
	expect(`Operator: +1/1(?s:.*)Pending: +no agent has a pod`, 2)
	api.removePod("operator")
	expect(`Pending: +the operator has no pod`, 2)
	api.denied["pods in all namespaces"] = true
	expect(`^$`, 1) // Pods that the caller may not list are not missing.
}

func TestStatusOfATenant(t *testing.T) {
	api := newHealthyCluster(t, "{}")
	for _, resource := range []string{
		v2alpha1.NetworkResource, v2alpha1.NodeConfigResource, v2alpha1.ClusterConfigResource,
		"resourceslices", "nodes",
		"deviceclasses", "resourceclaims in all namespaces", "pods in all namespaces", "events in all namespaces",
	} {
		api.denied[resource] = true
	}
	out, errOut, err := api.run("status", "-n", "shop")
	require.NoError(t, err)
	require.Equal(t, "Namespace: shop\nPods:      1/1 work with their devices\n\n"+
		"This namespace's pods and claims have no problem. Networks and nodes were not checked.\n", out+errOut)
	for _, args := range [][]string{{"list"}, {"describe", "data"}} {
		_, errOut, err = api.run(append(args, "-n", "shop", "-A")...)
		require.NoError(t, err)
		require.Empty(t, errOut)
	}
	api.addWaitingPod("typo", "")
	s, exit := api.status("-n", "shop", "-A")
	require.Equal(t, 2, exit, "a mistake fails the status of its own namespace")
	require.Equal(t, "shop", s.Namespace)
	require.Len(t, s.Problems, 1)
	require.Equal(t, []string{"shop/typo"}, s.Problems[0].Pods)
}

func TestStatusLimitsItsDiagnoses(t *testing.T) {
	api := newHealthyCluster(t, "{}")
	api.page = 100
	api.setCondition(`{type: Healthy, status: "False", reason: LeaseLost}`)
	for i := range 40 {
		api.addWaitingPod(fmt.Sprint("a-replica-", i),
			"ownerReferences: [{kind: Job, name: a, uid: a, controller: true}]")
		api.addWaitingPod(fmt.Sprint("single-", i), "")
	}
	diagnoses := 0
	api.onRequest = func(resource string) {
		if resource == "resourceclaimtemplates" {
			diagnoses++
		}
	}
	s, _ := api.status()
	require.Equal(t, 8, diagnoses)
	var got []string
	for _, p := range s.Problems {
		got = append(got, fmt.Sprint(p.Severity, " ", len(p.Pods)))
	}
	require.Equal(t, []string{"Error 1", "Mistake 47", "Mistake 33"}, got)
}

func TestStatusWaits(t *testing.T) {
	api := newHealthyCluster(t, "{}")
	api.page = 100
	api.patch(v2alpha1.NetworkResource,
		`status: {conditions: [{type: Ready, status: "False", message: it overlaps b}]}`)
	network := api.objects[v2alpha1.NetworkResource][0]
	readings := 0
	api.onRequest = func(resource string) {
		if resource != v2alpha1.NetworkResource {
			return
		}
		readings++
		if readings == 2 {
			delete(network.Object, "status")
		}
	}
	s, exit := api.status("--wait")
	require.Empty(t, s.Problems)
	require.Zero(t, exit)
	require.Equal(t, 2, readings)
}

func TestListJudgesTheLimitOfEachNetwork(t *testing.T) {
	api := newHealthyCluster(t, "{}")
	api.patch(v2alpha1.NodeConfigResource, `status: {problems: [{reason: NoIngressLimit, message: it lacks ifb}]}`)
	api.add(v2alpha1.NetworkResource, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork,
  metadata: {name: limited}, spec: {pools: [a, b], bandwidth: {ingress: 10M}}}`)
	out, _, err := api.run("list")
	require.NoError(t, err)
	require.Regexp(t, `data .* 1/1\nlimited .* 0/1\n`, out)
	out, _, err = api.run("describe", "limited")
	require.NoError(t, err)
	require.Contains(t, out, "node1: it lacks ifb")
}
