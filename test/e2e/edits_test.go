// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/lab"
)

var editsSeed = flag.Uint64("edits-seed", 1, "The seed of TestEditsUnderAPod")

// networkEdit is a merge patch for a network's spec. In it, <net> stands for the first three bytes of the subnet,
// <other> for those of a free one, and <kind> for the kind of link.
type networkEdit struct {
	name, patch string
	// isHarmless is true if a running pod has nothing to gain from being recreated.
	isHarmless bool
	// dependsOnPod is true if other pods than the test's could start, so that a new network with the edit is Safe.
	dependsOnPod bool
}

// editsForEachKind are edits that the API server accepts, and after which the test's pod cannot start again.
func editsForEachKind() []networkEdit {
	return []networkEdit{
		{name: "jumbo", patch: "mtu: 9000"},
		{name: "no-raw", patch: "device: {podCapabilities: None}", dependsOnPod: true},
		{name: "default", patch: "routes: [{to: 0.0.0.0/0}]"},
		{name: "feature", patch: "interface: {features: {no-such-feature: true}}"},
		{name: "typo", patch: "device: {<kind>: {ifName: ens9f9}}"},
	}
}

// editsForOneKind are dealt among the kinds.
func editsForOneKind() []networkEdit {
	const subnet = "cidr: <net>.0/24, gateway: <net>.1"
	return []networkEdit{
		{name: "range", patch: "subnets: [{" + subnet + ", ranges: [{from: <net>.10, to: <net>.99}]}]", isHarmless: true},
		{name: "links", patch: "device: {<kind>: {links: 200}}", isHarmless: true},
		{name: "mac", patch: "allowChosenMAC: true", isHarmless: true},
		{name: "narrow", patch: "namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: default}}", isHarmless: true},
		{name: "small", patch: "mtu: 1400"},
		{name: "renumber", patch: "subnets: [{cidr: <other>.0/24, gateway: <other>.1}]"},
		{name: "fallback", patch: "routes: [{to: 0.0.0.0/0, metric: 2000}]"},
		{name: "policy-routes", patch: "{routes: [{to: 0.0.0.0/0}], policyRouting: {}}"},
		{name: "nobody", patch: "namespaceSelector: {matchLabels: {team: nobody}}"},
	}
}

// editCase is a network with one edit, and what the plugin has said about it.
type editCase struct {
	networkEdit
	network       string
	before, after []byte
	// asNew is the verdict on the edited network before it exists, and asChange that on the edit under the pod.
	asNew, asChange string
	advice          string
}

// TestEditsUnderAPod compares what the plugin says about an edit of a network with whether the next pod starts. Each
// case has a network of its own, so that all cases take each step together.
func TestEditsUnderAPod(t *testing.T) {
	e := imagesOnNamespaces(t, 1, lab.NodeOptions{})
	kinds := e.prepareKindsOfLinks()
	cases := generateEdits(t, *editsSeed, kinds)
	e.installChart()
	// A node reports its NICs only if it has a NodeConfig.
	e.mustShell(applying(`{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverClusterConfig, metadata: {name: all},
  spec: {spec: {}}}
`) + "\nkubectl wait --timeout=3m --for=jsonpath='{.status.servingNodes}'=1 ndcc/all")
	before := e.writeNetworks(cases, func(c *editCase) []byte { return c.before })
	after := e.writeNetworks(cases, func(c *editCase) []byte { return c.after })

	e.eventually("the verdicts on the new networks", func() string { // The node may have yet to report its NICs.
		unsafe := e.diffVerdicts(before)
		maps.DeleteFunc(unsafe, func(_, verdict string) bool { return verdict == "Safe" })
		return problemIf(len(unsafe) > 0, fmt.Sprint(unsafe))
	})
	// From here on the node has the devices, so that a verdict on a new network depends only on its settings.
	var bare []*editCase
	for _, kind := range kinds {
		bare = append(bare, &editCase{network: kind[0],
			before: fmt.Appendf(nil, "{namespaceSelector: {}, deviceClass: {}, device: {%s: {ifName: %s}}}", kind[0], kind[1])})
	}
	e.applyAndSettle(e.writeNetworks(bare, func(c *editCase) []byte { return c.before }))
	asNew := e.diffVerdicts(after)
	e.applyAndSettle(before)
	for _, c := range cases {
		e.startEditedPod(c, "first")
	}
	for _, c := range cases {
		e.waitRunning(c.network + "-first")
		e.waitForOutput("kubectl ndev pod "+c.network+"-first", "Nothing is missing")
	}
	asChange := e.diffVerdicts(after)
	e.applyAndSettle(after)
	for _, c := range cases {
		c.asNew, c.asChange = asNew[c.network], asChange[c.network]
		out, _ := e.Shell(e.ctx, repository, "kubectl ndev pod "+c.network+"-first", nil) // A fault has an exit status.
		c.advice = strings.Join(strings.Fields(out), " ")
		e.startEditedPod(c, "next")
	}
	for _, c := range cases {
		if c.asChange == "Safe" || c.advisesRecreating() {
			e.waitRunning(c.network + "-next") // On a busy machine, a pod that starts can have a failure's event first.
		}
		e.judgeEdit(c, e.awaitStartOrRefusal(c.network+"-next"))
	}
}

func (c *editCase) advisesRecreating() bool {
	return strings.Contains(c.advice, "recreate the pod, or undo")
}

func (e *T) judgeEdit(c *editCase, refusal string) {
	advisesRecreating := c.advisesRecreating()
	e.Logf("%s: new %s, change %s, advises recreating %t, refusal %q", c.network, c.asNew, c.asChange,
		advisesRecreating, refusal)
	if refusal != "" {
		assert.True(e, c.asNew != "Safe" || c.dependsOnPod, "%s: the new network is Safe, but no pod starts", c.network)
		assert.Contains(e, c.advice, "undo the change", c.network)
		return
	}
	assert.Equal(e, "Safe", c.asNew, "%s: pods start on the new network", c.network)
	assert.Equal(e, c.isHarmless, c.asChange == "Safe", "%s: the edit is %s", c.network, c.asChange)
	assert.Equal(e, !c.isHarmless, advisesRecreating, "%s: %s", c.network, c.advice)
}

// prepareKindsOfLinks returns the NIC for each kind of link that the kernel has.
func (e *T) prepareKindsOfLinks() [][2]string {
	kinds := [][2]string{{"macvlan", lab.Uplink}, {"bridge", "br0"}}
	e.onNode(e.node, "ip link add br0 type bridge && ip link add port0 master br0 up type veth peer name port1 && "+
		"ip link set port1 up && ip link set br0 up && ip link set "+lab.Uplink+" up && ip link set "+lab.Uplink2+" up")
	probe := "if ip link add probe link " + lab.Uplink2 + " type ipvlan; then ip link del probe; echo present; fi"
	if strings.Contains(e.onNode(e.node, probe), "present") {
		kinds = append(kinds, [2]string{"ipvlan", lab.Uplink2})
	}
	return kinds
}

// generateEdits gives each network some other settings, which must change no verdict.
func generateEdits(t *testing.T, seed uint64, kinds [][2]string) (cases []*editCase) {
	random := rand.New(rand.NewPCG(seed, 0))
	add := func(edit networkEdit, kind [2]string) {
		fill := strings.NewReplacer("<net>", fmt.Sprint("10.70.", len(cases)), "<other>", fmt.Sprint("10.71.", len(cases)),
			"<kind>", kind[0], "<nic>", kind[1])
		patched := func(spec []byte, patch string) []byte {
			asJSON, err := yaml.YAMLToJSON([]byte(fill.Replace(patch)))
			require.NoError(t, err, patch)
			spec, err = jsonpatch.MergePatch(spec, asJSON)
			require.NoError(t, err, patch)
			return spec
		}
		spec := patched([]byte("{}"), `{namespaceSelector: {}, deviceClass: {podIfName: net0},
  device: {<kind>: {ifName: <nic>}},
  subnets: [{cidr: <net>.0/24, gateway: <net>.1, ranges: [{from: <net>.10, to: <net>.19}]}]}`)
		for _, other := range []string{
			"interface: {arpAnnounce: 2}", "addressReuse: {mode: PodName}", "duplicateAddressDetection: Report",
			"routes: [{to: <other>.0/25}]", "allowInfrastructure: true",
		} {
			if random.IntN(3) == 0 {
				spec = patched(spec, other)
			}
		}
		cases = append(cases, &editCase{
			networkEdit: edit, network: kind[0] + "-" + edit.name, before: spec, after: patched(spec, edit.patch),
		})
	}
	for _, kind := range kinds {
		for _, edit := range editsForEachKind() {
			add(edit, kind)
		}
	}
	dealt := editsForOneKind()
	for turn, i := range random.Perm(len(dealt)) {
		add(dealt[i], kinds[turn%len(kinds)])
	}
	return cases
}

func (e *T) writeNetworks(cases []*editCase, specOf func(*editCase) []byte) (file string) {
	var text []byte
	for _, c := range cases {
		text = fmt.Appendf(text, "---\napiVersion: cilium.io/v2alpha1\nkind: CiliumNetworkDriverNetwork\n"+
			"metadata: {name: %s}\nspec: %s\n", c.network, specOf(c))
	}
	file = filepath.Join(e.TempDir(), "networks.yaml")
	require.NoError(e, os.WriteFile(file, text, 0o600))
	return file
}

// diffVerdicts returns the verdict on each network of a file.
func (e *T) diffVerdicts(file string) map[string]string {
	out := e.mustShell("kubectl ndev diff -o json -f " + file + " 2>/dev/null || [ $? != 1 ]")
	var result struct {
		Networks []struct {
			Name, Verdict string
			Effects       []struct{ What string }
		}
	}
	require.NoError(e, json.Unmarshal([]byte(out), &result), out)
	verdicts := map[string]string{}
	for _, n := range result.Networks {
		e.Log(n)
		verdicts[n.Name] = n.Verdict
	}
	return verdicts
}

// applyAndSettle waits until the agent has judged each network of the file, and the operator has its verdict.
func (e *T) applyAndSettle(file string) {
	e.mustShell("kubectl apply -f " + file)
	e.eventually("the networks' status", func() string {
		var list v2alpha1.CiliumNetworkDriverNetworkList
		require.NoError(e, json.Unmarshal([]byte(e.mustShell("kubectl get ndnet -o json")), &list))
		for _, n := range list.Items {
			isOld := func(c metav1.Condition) bool { return c.ObservedGeneration != n.Generation }
			conditions := n.Status.Conditions
			if meta.FindStatusCondition(conditions, v2alpha1.ConditionServing) == nil ||
				meta.FindStatusCondition(conditions, v2alpha1.ConditionNetworkClassReady) == nil ||
				meta.IsStatusConditionTrue(conditions, "Reconciling") || slices.ContainsFunc(conditions, isOld) {
				return fmt.Sprintf("%s has %+v", n.Name, conditions)
			}
		}
		return ""
	})
}

// startEditedPod creates a pod with the default capabilities.
func (e *T) startEditedPod(c *editCase, role string) {
	e.customPod(c.network+"-"+role, e.node.Name(), c.network, func(pod *corev1.Pod) {
		pod.Spec.Containers[0].SecurityContext = nil
	})
}

// awaitStartOrRefusal returns "" if the pod runs, and otherwise the event that shows that it will not.
func (e *T) awaitStartOrRefusal(pod string) (refusal string) {
	// A pod can have such an event for a moment, until the scheduler has seen its claim or its class.
	const lasting = 10 * time.Second
	e.eventually("pod "+pod, func() string {
		refusal = ""
		current := e.getPod(pod)
		if current.Status.Phase == corev1.PodRunning {
			return ""
		}
		events := e.events(pod)
		for _, event := range events {
			isOfScheduler := strings.HasPrefix(event, "FailedScheduling")
			if strings.HasPrefix(event, "Failed") && (!isOfScheduler || current.Spec.NodeName == "") {
				refusal = event
			}
		}
		return problemIf(refusal == "" || time.Since(current.CreationTimestamp.Time) < lasting, strings.Join(events, " | "))
	})
	return refusal
}
