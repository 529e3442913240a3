// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

func (g *gitOps) writeTeamNetwork(name, spec string) {
	g.write(object(g.t, "{apiVersion: cilium.io/v2alpha1, kind: %s, metadata: {name: %s}, spec: {pools: [works], "+
		"deviceClass: {}, %s}}", v2alpha1.NetworkKind, name, spec))
}

// tryRequests returns the API server's answer to each way in which a namespace can request a network.
func (g *gitOps) tryRequests(namespace, network string) (answers []error) {
	const (
		claim = "{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {namespace: %s, name: a}, spec: {devices: " +
			"{requests: [{name: gpu, exactly: {deviceClassName: gpu}}, {name: net, %s}]}}}"
		pod = "{apiVersion: v1, kind: Pod, metadata: {namespace: %s, name: a}, spec: {containers: [{name: a, image: a}], " +
			"initContainers: [{name: b, image: a, resources: {limits: {cpu: 1, %s: 1}}}]}}"
	)
	class := blueprint.ClassName(network)
	for _, way := range [][2]string{
		{claim, "exactly: {deviceClassName: " + class + "}"},
		{claim, "firstAvailable: [{name: a, deviceClassName: other}, {name: b, deviceClassName: " + class + "}]"},
		{pod, blueprint.ResourceName(network)}, {pod, "deviceclass.resource.kubernetes.io/" + class},
	} {
		answers = append(answers, g.apply(g.t, "", metav1.PatchOptions{DryRun: dryRun}, object(g.t, way[0], namespace, way[1])))
	}
	return answers
}

func (g *gitOps) awaitAdmission(namespace, network string, isAdmitted bool) {
	g.t.Helper()
	g.eventually(func(t *assert.CollectT) {
		for _, err := range g.tryRequests(namespace, network) {
			if isAdmitted {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, fmt.Sprintf("namespace %s may not join network %s;", namespace, network))
			}
		}
	})
}

// testTeams gives two namespaces a network each.
func (g *gitOps) testTeams() {
	t := g.t
	for name, labels := range map[string]string{"north": "site: north, trusted: ''", "south": "site: south"} {
		g.write(object(t, "{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {%s}}}", name, labels),
			object(t, "{apiVersion: v1, kind: ServiceAccount, metadata: {namespace: %s, name: default}}", name))
	}
	g.awaitAdmission("south", "north", true) // The network is unknown.
	g.writeTeamNetwork("north", "vlan: 310, mtu: 1400, subnets: [{cidr: 10.31.0.0/24}], namespaceSelector: {matchLabels: {site: north}}")
	g.awaitAdmission("south", "north", false)
	g.awaitAdmission("north", "north", true)

	t.Log("The policy follows each form of a selector.")
	for _, c := range []struct{ expression, admitted, refused string }{
		{"{key: site, operator: In, values: [east, south]}", "south", "north"}, {"{key: trusted, operator: Exists}", "north", "south"},
		{"{key: trusted, operator: NotIn, values: ['', a]}", "south", "north"},
		{"{key: site, operator: Exists}, {key: site, operator: NotIn, values: [south]}", "north", "south"},
		{"{key: trusted, operator: DoesNotExist}", "south", "north"},
	} {
		g.writeTeamNetwork("south", "vlan: 311, namespaceSelector: {matchExpressions: ["+c.expression+"]}")
		g.awaitAdmission(c.refused, "south", false)
		g.awaitAdmission(c.admitted, "south", true)
	}

	t.Log("It works again after a rollback has deleted it.")
	const policy = "cilium-network-driver-namespaces"
	admission := g.AdmissionregistrationV1()
	require.NoError(t, admission.ValidatingAdmissionPolicyBindings().Delete(t.Context(), policy, metav1.DeleteOptions{}))
	require.NoError(t, admission.ValidatingAdmissionPolicies().Delete(t.Context(), policy, metav1.DeleteOptions{}))
	g.awaitAdmission("south", "north", true)
	g.writeTeamNetwork("south", "vlan: 311, namespaceSelector: {matchLabels: {site: north}}")
	for _, o := range objects(t, render(t, enabled(), Options{}).YAML()) {
		if o.GetName() == policy {
			g.write(o)
		}
	}
	g.awaitAdmission("south", "south", false)
	g.awaitAdmission("north", "south", true)

	t.Log("A template has its network's settings, and networks say that they share a VLAN.")
	uids := map[string]bool{}
	awaitSummary := func(want string) {
		g.eventually(func(c *assert.CollectT) {
			template, err := g.ResourceV1().ResourceClaimTemplates("north").Get(t.Context(), "north", metav1.GetOptions{})
			require.NoError(c, err)
			require.JSONEq(c, want, template.Annotations[blueprint.SummaryAnnotation])
			uids[string(template.UID)] = true
		})
		require.Len(t, uids, 1, "the template is never missing")
	}
	awaitSharing := func(want bool) {
		g.eventually(func(c *assert.CollectT) {
			for _, name := range []string{"north", "south"} {
				status, _ := json.Marshal(g.get(v2alpha1.NetworkKind, name).Object["status"])
				require.Equal(c, want, strings.Contains(string(status), "has other namespaces and VLAN 311"), "%s", status)
			}
		})
	}
	awaitSummary(`{"vlans": [310], "subnets": ["10.31.0.0/24"], "mtu": 1400}`)
	g.writeTeamNetwork("south", "vlan: 311, namespaceSelector: {matchLabels: {site: south}}")
	awaitSharing(false)
	g.patch(v2alpha1.NetworkKind, "north", `{"spec": {"vlan": 311}}`)
	awaitSummary(`{"vlans": [311], "subnets": ["10.31.0.0/24"], "mtu": 1400}`)
	awaitSharing(true)
	g.patch(v2alpha1.NetworkKind, "north", `{"spec": {"vlan": 310}}`)
	awaitSharing(false)
}

// readsOfPeerSets returns how often the API server has been asked for one PeerSet, also by itself.
func (g *gitOps) readsOfPeerSets() (counters []string) {
	metrics, err := g.RESTClient().Get().AbsPath("/metrics").DoRaw(g.t.Context())
	require.NoError(g.t, err)
	return regexp.MustCompile(`(?m)^apiserver_request_total\{.*"`+v2alpha1.PeerSetResource+`".*verb="GET".*$`).
		FindAllString(string(metrics), -1)
}

func TestAPINamespacePolicyWithoutOperator(t *testing.T) {
	t.Parallel()
	g := startGitOps(t)
	g.write(object(t, "{apiVersion: v1, kind: ServiceAccount, metadata: {namespace: kube-system, name: default}}"))
	g.writeTeamNetwork("north", "namespaceSelector: {matchLabels: {site: north}}")
	t.Log("The operator adopts the parameter of an earlier release.")
	g.write(object(t, "{apiVersion: cilium.io/v2alpha1, kind: %s, spec: {network: '*', namespace: ''}, "+
		"metadata: {name: %s, annotations: {%s/namespaces: 'site:In:north'}}}",
		v2alpha1.PeerSetKind, blueprint.SelectorsName, blueprint.ClassName("north")))
	stop := g.startOperator()
	g.awaitAdmission("kube-system", "north", false)
	stop()

	t.Log("A pod that comes with its namespace's admission is told to try again.")
	g.patch(v2alpha1.NetworkKind, "north", `{"spec": {"namespaceSelector": {"matchLabels": null}}}`)
	for _, err := range g.tryRequests("kube-system", "north") {
		assert.ErrorContains(t, err, "if it has just been admitted, try again")
	}
	stop = g.startOperator()
	g.awaitAdmission("kube-system", "north", true)
	stop()

	t.Log("No network restricts its namespaces, so the policy has no parameter.")
	before := g.readsOfPeerSets()
	require.NotEmpty(t, before, "the operator has read the parameter")
	g.awaitAdmission("kube-system", "north", true)
	require.Equal(t, before, g.readsOfPeerSets())
}

// BenchmarkAPIUnrelatedClaim compares what a claim for another driver costs beside 200 networks, with and without the
// policy for namespaces.
func BenchmarkAPIUnrelatedClaim(b *testing.B) {
	var clusters [2]*gitOps
	for i := range clusters {
		g := startGitOps(b)
		clusters[i] = g
		g.write(object(b, "{apiVersion: v1, kind: ServiceAccount, metadata: {namespace: kube-system, name: default}}"))
		stop := g.startOperator()
		for n := range 200 {
			g.writeTeamNetwork(fmt.Sprintf("n%03d", n), fmt.Sprintf("vlan: %d, namespaceSelector: {matchLabels: {team: t%[1]d}}", n+1))
		}
		g.awaitAdmission("kube-system", "n199", false)
		stop()
	}
	require.NoError(b, clusters[0].AdmissionregistrationV1().ValidatingAdmissionPolicyBindings().
		Delete(b.Context(), "cilium-network-driver-namespaces", metav1.DeleteOptions{}))
	clusters[0].awaitAdmission("kube-system", "n199", true)
	var took [2]time.Duration
	for n := range 4000 {
		claim := object(b, "{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {namespace: kube-system, name: c%d}, "+
			"spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu}}]}}}", n)
		start := time.Now()
		clusters[n%2].write(claim)
		took[n%2] += time.Since(start)
	}
	b.ReportMetric(float64(took[1])/float64(took[0]), "times-without-policy")
}
