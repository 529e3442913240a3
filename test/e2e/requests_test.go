// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/test/deploy"
)

// TestRequests covers the ways in which a pod can request devices: several requests, several claims, parameters from
// the class and from the claim, parameters for all requests or for one, and prioritized alternatives.
func TestRequests(t *testing.T) {
	e := daemonsOnNamespaces(t, 1)
	e.publishParents()
	e.class("classy", "lan", `{"mtu": 1400, "podIfName": "class0"}`)
	e.class("nothing", "no-such-pool")

	// Two requests: parameters that name no request apply to both, and parameters that name a request override them.
	e.template("two", []resourceapi.DeviceRequest{e.request("left", "lan"), e.request("right", "lan")},
		config(`{"podIfName": "right0"}`, "right"), config(`{"mtu": 1350, "podIfName": "left0"}`))
	// A claim's parameters override only the class parameters that they set.
	e.template("classy", e.one("classy"), config(`{"podIfName": "claim0"}`, "net"))
	// Only the second alternative can be allocated. Its parameters override those of the parent request.
	e.template("either", []resourceapi.DeviceRequest{{Name: "net", FirstAvailable: []resourceapi.DeviceSubRequest{
		{Name: "best", DeviceClassName: e.className("nothing")}, {Name: "lan", DeviceClassName: e.className("lan")},
	}}}, config(`{"podIfName": "sub0"}`, "net/lan"), config(`{"mtu": 1300, "podIfName": "net0"}`, "net"), config(`{"mtu": 1301}`, "net/best"))
	// Two claims of one pod.
	e.template("one", e.one("lan"), config(`{"podIfName": "one0"}`))
	e.template("other", e.one("lan"), config(`{"podIfName": "other0"}`))

	pods := map[string]struct {
		templates []string
		wants     []map[string]any
	}{
		"two": {[]string{"two"}, []map[string]any{
			{"mtu": 1350., "podIfName": "left0"}, {"mtu": 1350., "podIfName": "right0"},
		}},
		"classy": {[]string{"classy"}, []map[string]any{{"mtu": 1400., "podIfName": "claim0"}}},
		"either": {[]string{"either"}, []map[string]any{{"mtu": 1300., "podIfName": "sub0"}}},
		"claims": {[]string{"one", "other"}, []map[string]any{{"podIfName": "one0"}, {"podIfName": "other0"}}},
	}
	for name, p := range pods {
		e.pod(name, e.node.Name(), p.templates...)
	}
	for name, p := range pods {
		e.waitRunning(name)
		rows := e.allocationsOf(name)
		var got []map[string]any
		for _, row := range rows {
			got = append(got, row.Config)
			require.Empty(e, e.interfaceProblem(name, row.Config["podIfName"].(string)))
			if mtu, ok := row.Config["mtu"]; ok {
				require.Equal(e, fmt.Sprint(mtu), e.mustInPod(name, fmt.Sprintf("cat /sys/class/net/%s/mtu", row.Config["podIfName"])))
			}
		}
		require.ElementsMatch(e, p.wants, got, "pod %s", name)
	}
}

// TestRequestsOfPod counts the agent's API requests in the audit log for the whole life of a pod.
func TestRequestsOfPod(t *testing.T) {
	const (
		nodeStatus = "patch " + v2alpha1.NodeConfigResource
		// quiet is longer than the agent postpones any write.
		quiet = 12 * time.Second
	)
	e := daemonsOnNamespaces(t, 1)
	e.publishParents()
	// Server-side apply cannot write a claim whose parameters have whitespace.
	e.template("lan", e.one("lan"), config(`{"podIfName":"net1"}`))
	// A pod of the same namespace must not make the agent read the claim.
	e.createPod(e.podObject("bystander", e.node.Name()))
	e.waitRunning("bystander")
	e.mustShell("kubectl get ndnet") // The API server answers the first list of a new kind with a request to try again.
	time.Sleep(quiet)

	for i := range 3 {
		before := len(e.agentRequests())
		name := fmt.Sprint("pod", i)
		e.customPod(name, e.node.Name(), "lan", func(pod *corev1.Pod) {
			// A pod without a grace period is force-deleted. Kubelet may then call Unprepare while the sandbox still
			// runs, which makes the agent read the claim.
			pod.Spec.TerminationGracePeriodSeconds = ptr.To[int64](1)
		})
		e.waitRunning(name)
		e.waitForNetworkData(e.claimOf(name).Name)
		e.deletePods(name)
		e.waitNoAllocations(e.node)
		time.Sleep(quiet)
		requests := e.agentRequests()[before:]
		e.Logf("%s: %q", name, requests)
		ofPod := slices.DeleteFunc(slices.Clone(requests), func(r string) bool { return r == nodeStatus })
		assert.Equal(e, []string{
			"get resourceclaims", "list " + v2alpha1.NetworkResource, "patch resourceclaims", "patch resourceclaims",
		}, ofPod)
		assert.LessOrEqual(e, len(requests)-len(ofPod), 2, "the node's count of allocated devices rises and falls once")
	}
	metrics, err := e.Metrics(e.ctx, e.node)
	require.NoError(e, err)
	durations := regexp.MustCompile(`(?m)^cilium_networkdriver_(claim_operation|move)_duration_seconds_(sum|count).*$`)
	e.Log(strings.Join(durations.FindAllString(metrics, -1), "\n"))
}

// agentRequests returns the verb and resource of the agents' requests so far, without watches, events and DeviceClasses.
func (e *T) agentRequests() (requests []string) {
	e.Helper()
	log, err := os.ReadFile(e.ControlPlane().AuditLog())
	require.NoError(e, err)
	for line := range bytes.Lines(log) {
		var event struct {
			Verb      string
			User      struct{ Username string }
			ObjectRef struct{ Resource string }
		}
		if json.Unmarshal(line, &event) != nil || event.User.Username != deploy.AgentUser || event.Verb == "watch" {
			continue
		}
		if resource := event.ObjectRef.Resource; resource != "events" && resource != "deviceclasses" {
			requests = append(requests, event.Verb+" "+resource)
		}
	}
	return requests
}
