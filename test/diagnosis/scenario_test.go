// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
	"github.com/cilium/networkdriver/test/hostnode"
)

// ndev is the plugin under test.
const ndev = "kubectl-ndev"

// rediscoveryTime is how long a restarted agent needs to probe addresses and examine links again.
const rediscoveryTime = 10 * time.Second

// scenario is one row in one way of asking, on a node of its own. The pod to diagnose is called app.
type scenario struct {
	*node
	row
	way        way
	base       map[string]json.RawMessage
	fix        string
	background sync.WaitGroup
}

func newScenario(t *testing.T, c *cluster, id string, r row, w way) *scenario {
	s := &scenario{node: newNode(t, c, id), row: r, way: w}
	readYAML(t, "testdata/base.yaml", &s.base)
	t.Cleanup(func() {
		s.background.Wait()
		// The scheduler would otherwise retry the waiting pods of all earlier rows.
		ctx := context.Background()
		assert.NoError(t, c.kube.CoreV1().Pods(id).DeleteCollection(ctx, *metav1.NewDeleteOptions(0), metav1.ListOptions{}))
		assert.NoError(t, c.kube.CoreV1().Nodes().Delete(ctx, id, metav1.DeleteOptions{}))
	})
	return s
}

func (s *scenario) run() {
	s.cause()
	s.await(s.Reasons...)
	if s.ReportedOnce != "" && *released == "" {
		s.checkRestartIsSilent()
	}
	if s.Cause == "" {
		s.awaitRunning("app")
	}
	require.EventuallyWithT(s.t, func(c *assert.CollectT) { s.fix = s.check(c, s.findings(c, ndev)) }, *settling, 2*time.Second)
	if *compare != "" {
		s.t.Run("compare", func(t *testing.T) { s.check(t, s.findings(t, *compare)) })
	}
	text := s.diagnose(s.t, ndev)
	lines := 0
	s.t.Log("\n" + text)
	for line := range strings.Lines(text) {
		lines += 1 + len(line)/80
	}
	assert.LessOrEqual(s.t, lines, 24, "The diagnosis must fit on a screen of 80 columns.")
	s.checkPrivacy()
	s.checkStatus()
	s.checkVerdict()
	if s.Repair != nil {
		s.do(s.Repair...)
		s.awaitRunning("app")
		repaired := func(c *assert.CollectT) { require.Empty(c, s.findings(c, ndev), "after the repair") }
		require.EventuallyWithT(s.t, repaired, patience, 2*time.Second)
		s.checkStatusIsWell()
	}
}

// checkRestartIsSilent restarts the agent once the claim and an event report the row's fault.
func (s *scenario) checkRestartIsSilent() {
	events := func(t require.TestingT) int {
		list, err := s.kube.CoreV1().Events(s.name).
			List(s.t.Context(), metav1.ListOptions{FieldSelector: "reason=" + s.ReportedOnce})
		require.NoError(t, err)
		return len(list.Items)
	}
	eventually(s.t, func(c *assert.CollectT) {
		require.NotZero(c, events(c))
		s.check(c, s.findings(c, ndev))
	})
	before := events(s.t)
	s.do("stop agent", "start agent", "kubectl wait --for=condition=Ready --timeout=2m ndnc/$ID")
	time.Sleep(rediscoveryTime)
	require.Equal(s.t, before, events(s.t), "The restarted agent has repeated the event %s.", s.ReportedOnce)
}

func (s *scenario) cause() {
	for _, part := range []string{"namespace", "node", "config", "network", "class", "template", "claim"} {
		if string(s.Patch[part]) != "null" {
			s.create(s.t, s.render(part))
		}
	}
	s.background.Go(func() { s.kubelet.Run(s.t.Context()) })
	// Some rows add a second node, which runs no pod.
	s.background.Go(func() { hostnode.KeepReady(s.t.Context(), s.kube, s.name+"-b") })
	if s.Boot == nil {
		s.Boot = []string{"start agent", "await Serving"}
	}
	s.do(slices.Concat(s.Boot, s.Before)...)
	s.kubelet.Paused.Store(s.Scheduled != nil)
	if s.Admitted == nil {
		s.createPod("{}")
	} else {
		s.createPod("{spec: {schedulingGates: [{name: example.com/test}]}}")
		s.do(s.Admitted...)
		s.do("patch pod app {spec: {schedulingGates: null}}")
	}
	if s.Scheduled != nil {
		s.await("Scheduled")
		s.do(s.Scheduled...)
		s.kubelet.Paused.Store(false)
	}
	if s.Running != nil {
		s.awaitRunning("app")
		s.do(s.Running...)
	}
}

func (s *scenario) expand(text string) string {
	return strings.NewReplacer("$ID", s.name, "$FIX", s.fix, "$DIR", s.dir).Replace(text)
}

// toJSON expands and converts YAML.
func (s *scenario) toJSON(text string) []byte {
	data, err := yaml.YAMLToJSON([]byte(s.expand(text)))
	require.NoError(s.t, err)
	return data
}

// render returns a part of base.yaml with the patches for the way, for the row and of the caller.
func (s *scenario) render(part string, patches ...string) string {
	data := s.toJSON(string(s.base[part]))
	for _, patch := range append([]string{string(s.base[part+" by "+string(s.way)]), string(s.Patch[part])}, patches...) {
		var err error
		data, err = jsonpatch.MergePatch(data, s.toJSON(cmp.Or(patch, "{}")))
		require.NoError(s.t, err)
	}
	text := strings.ReplaceAll(string(data), `"$COUNT"`, fmt.Sprint(max(s.Count, 1)))
	return regexp.MustCompile(`"@\w+"`).ReplaceAllStringFunc(text, func(name string) string {
		return s.render(strings.Trim(name, `"@`))
	})
}

func (s *scenario) createPod(patch string) { s.create(s.t, s.render("pod", patch)) }

// do runs actions. One that is not listed here is a shell command.
func (s *scenario) do(actions ...string) {
	for _, action := range actions {
		action = s.expand(action)
		switch verb, rest, _ := strings.Cut(action, " "); {
		case action == "start agent":
			s.startAgent()
			ctx, cancel := context.WithCancel(s.t.Context())
			s.unregister = cancel
			s.background.Go(func() { _ = s.kubelet.Register(ctx) }) // In some rows, the agent never has a socket.
		case action == "start agent without kubelet":
			s.startAgent()
		case action == "stop agent":
			s.stopAgent(syscall.SIGTERM)
		case action == "kill agent":
			s.stopAgent(syscall.SIGKILL)
		case action == "limit journal":
			s.limitJournal()
		case action == "start dhcp":
			s.startDHCP()
		case action == "start holder":
			s.createPod("{metadata: {name: holder}}")
			s.awaitRunning("holder")
		case action == "recreate sandbox":
			require.NoError(s.t, syscall.Kill(int(s.holderPID.Load()), syscall.SIGKILL))
		case verb == "recreate-pod": // It replaces the row's patches and count.
			s.do("kubectl delete pod app -n $ID --timeout=2m")
			s.Patch = nil
			s.Count = 0
			require.NoError(s.t, json.Unmarshal(s.toJSON(rest), &s.Patch))
			s.createPod("{}")
		case verb == "create": // create PART PATCH
			part, patch, _ := strings.Cut(rest, " ")
			s.Patch = maps.Clone(s.Patch)
			delete(s.Patch, part)
			s.create(s.t, s.render(part, patch))
		case verb == "patch": // patch KIND NAME PATCH
			words := strings.SplitN(rest, " ", 3)
			s.do(fmt.Sprintf("kubectl patch -n $ID %s %s --type=merge -p '%s'", words[0], words[1], s.toJSON(words[2])))
		case verb == "await":
			s.await(rest)
		case verb == "on-node":
			s.do("nsenter --net=" + s.netns + " " + rest)
		case verb == "on-lan":
			s.do("nsenter --net=" + s.lan + " " + rest)
		default:
			out, err := s.shell(action)
			require.NoError(s.t, err, "%s: %s", action, out)
		}
	}
}

func (s *scenario) shell(command string) (string, error) {
	cmd := exec.CommandContext(s.t.Context(), "sh", "-ec", command)
	cmd.Env = append(os.Environ(), "HOME="+s.bin, "KUBECONFIG="+s.kubeconfig, "PATH="+s.bin+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// await waits until the scenario's objects and events have these reasons, or taints with these keys.
func (s *scenario) await(reasons ...string) {
	const custom = "/apis/cilium.io/v2alpha1/"
	paths := []string{
		custom + v2alpha1.NodeConfigResource + "/$ID", "/api/v1/namespaces/$ID/events", "/api/v1/namespaces/$ID/pods",
		"/apis/resource.k8s.io/v1/namespaces/$ID/resourceclaims", custom + v2alpha1.NetworkResource + "/$ID",
		"/apis/resource.k8s.io/v1/resourceslices?fieldSelector=spec.nodeName=$ID",
		custom + v2alpha1.ClusterConfigResource + "/$ID",
	}
	for _, reason := range reasons {
		pattern := regexp.MustCompile(`"(reason|key)":"(` + reason + `)"`)
		exists := func() bool {
			return slices.ContainsFunc(paths, func(path string) bool {
				body, err := s.kube.Discovery().RESTClient().Get().RequestURI(s.expand(path)).DoRaw(s.t.Context())
				return err == nil && pattern.Match(body)
			})
		}
		if !assert.Eventually(s.t, exists, patience, 2*tick, "nothing reports %s", reason) {
			s.t.Fatal(s.diagnose(s.t, ndev, "-o=wide"))
		}
	}
}

func (s *scenario) awaitRunning(name string) {
	runs := func() bool {
		pod, err := s.kube.CoreV1().Pods(s.name).Get(s.t.Context(), name, metav1.GetOptions{})
		return err == nil && len(pod.Status.ContainerStatuses) > 0 && pod.Status.ContainerStatuses[0].State.Running != nil
	}
	if !assert.Eventually(s.t, runs, patience, tick, "pod %s does not run", name) {
		s.t.Fatal(s.diagnose(s.t, ndev, "-o=wide"))
	}
}

// diagnose runs the plugin with the permissions of the chart's role for viewers.
func (s *scenario) diagnose(t require.TestingT, plugin string, flags ...string) string {
	out, err := s.shell(plugin + " pod --as=viewer " + s.name + "/app " + strings.Join(flags, " "))
	require.NoError(t, err, out)
	return out
}

func (s *scenario) findings(t require.TestingT, plugin string) []diagnosis.Finding {
	var d diagnosis.Diagnosis
	require.NoError(t, json.Unmarshal([]byte(s.diagnose(t, plugin, "-o=json")), &d))
	require.Empty(t, d.Unread)
	return d.Missing
}

// check compares the findings with the row, and returns the value of $FIX.
func (s *scenario) check(c require.TestingT, findings []diagnosis.Finding) string {
	if s.Cause == "" {
		require.Empty(c, findings)
		return ""
	}
	require.NotEmpty(c, findings)
	require.NotEmpty(c, s.Fix, "The row must specify the fix.")
	assert.Regexp(c, s.expand(s.Cause), findings[0].What)
	assert.NotRegexp(c, `rpc error|NodePrepareResources|prepare claim|\(uid `, findings[0].What)
	assert.NotContains(c, findings[0].Do, "read the agent's log and dmesg", "That is the answer for an unknown message.")
	groups := regexp.MustCompile(s.expand(s.Fix)).FindStringSubmatch(findings[0].Do)
	require.NotEmpty(c, groups, "%+v does not have the fix %q", findings[0], s.Fix)
	for _, f := range findings[1:] {
		assert.Regexp(c, s.expand(cmp.Or(s.Also, "^$")), f.What, "A finding names a cause that is absent.")
	}
	return groups[min(1, len(groups)-1)]
}
