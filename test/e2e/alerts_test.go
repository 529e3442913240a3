// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/test/lab"
)

// TestAlerts gives promtool the chart's rules, and the series that the real programs export in each situation.
func TestAlerts(t *testing.T) {
	e := chartOnNamespaces(t, 2, "namesInMetrics=true")
	worker := e.nodes[0].Name()
	spare := e.nodes[1].Name()
	m := e.startMonitor()
	m.expect("no node has a config")

	pool := parentPool("sriov-pool", lab.Uplink)
	pool.PodCapabilities = "None"
	e.configure(worker, parentSpec(8, pool))
	e.mustShell(applying(strings.Replace(e.pageBlock(filesPage, "name: backup"), "  vlan: 300\n", "", 1)))
	e.customPod("good", worker, "backup", func(p *corev1.Pod) {
		p.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{
			Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
		}
	})
	e.customPod("refused", worker, "backup", func(p *corev1.Pod) { p.Spec.Containers[0].SecurityContext = nil })
	e.waitRunning("good")
	e.waitForEvent("refused", "NET_RAW")
	e.mustShell("kubectl wait --timeout=1m --for=condition=Serving ndnet/backup")
	m.expect("one node serves, and refuses a tenant's pod")
	require.Regexp(e, `network_serving_nodes\{network="backup"\} 1`, m.exported)
	e.deletePodsAndWaitForRelease("good", "refused")

	broken := parentSpec(8, parentPool("sriov-pool", "nope0"))
	broken.DeviceManagerConfigs.Macvlan.Parents[0].IfName = "nope0"
	e.configure(worker, broken)
	e.mustShell("kubectl wait --timeout=2m --for=condition=Stalled ndnet/backup")
	m.expect("the network is stalled", alert{name: "NetworkDown", network: "backup"})
	require.Regexp(e, `network_stalled\{network="backup"\} 1`, m.exported)
	require.Regexp(e, `degraded\{reason="ConfigNotMet"\} 1`, m.exported)
	e.mustShell("kubectl delete ndnet backup")

	e.Logf("The agents stop. That of %s had nothing to serve.", spare)
	e.removeAgents()
	noAgents := alert{name: "NoAgents"}
	agentDown := alert{name: "AgentDown", node: worker}
	m.expect("the agents do not answer", noAgents, agentDown)
	m.discover()
	e.mustShell("kubectl wait --timeout=3m --for=condition=Ready=Unknown ndnc/" + worker)
	m.expect("the agents' pods are gone", noAgents, agentDown)
	e.mustShell(`kubectl -n kube-system scale deployment cilium-network-driver-operator --replicas=0
kubectl -n kube-system wait pod --for=delete --timeout=2m -l app.kubernetes.io/component=operator`)
	m.expect("the operator is stopped too", noAgents, alert{name: "NoLeader"})
}

// TestDeadRouter lets the second node be the router of a pod that keeps sending to it.
func TestDeadRouter(t *testing.T) {
	const router = "10.88.0.149"
	e := chartOnNamespaces(t, 2)
	e.mustShell("kubectl ndev create lan --subnet 10.88.0.0/24 --range 10.88.0.150-10.88.0.159 --gateway " + router)
	e.startLANPod("app", "lan", "", "")
	setRouter := func(verb string) { e.onNode(e.nodes[1], "ip address "+verb+" "+router+"/32 dev mgmt0") }
	setRouter("add")
	e.waitRunning("app")
	e.waitReachable("app", router)
	m := e.startMonitor()
	const silent = `unhealthy_pods\{cause="GatewaySilent",tenant_can_cause="false"\} 1`
	m.expect("the router answers")

	setRouter("delete")
	// The kernel must give the neighbor up, and the agent must then see that in two scans.
	require.Eventually(e, func() bool {
		e.inPod("app", "ping -c 1 -W 2 "+router)
		m.scrape()
		return regexp.MustCompile(silent).MatchString(m.exported)
	}, 6*time.Minute, 5*time.Second)
	m.expect("the router is dead", alert{name: "PodsCutOff"})
	e.waitForOutput("kubectl ndev status || true", "GatewaySilent")

	setRouter("add")
	e.waitReachable("app", router)
	m.expect("the router is back")
	require.NotRegexp(e, silent, m.exported)
	e.waitForOutput("kubectl ndev status || true", "All is well")
}

type alert struct{ name, node, network string }

func (a alert) labels() string {
	all := fmt.Sprintf(`{alertname="NetworkDriver%s",node=%q,network=%q}`, a.name, a.node, a.network)
	return regexp.MustCompile(`,\w+=""`).ReplaceAllString(all, "")
}

// monitor scrapes the driver's pods as the chart's PodMonitors do.
type monitor struct {
	*T
	promtool, dir string
	targets       []corev1.Pod
	// exported is the text of the last scrape, and previous has the series of the situation before.
	exported string
	previous map[string]string
}

func (e *T) startMonitor() *monitor {
	promtool, err := e.Promtool(e.ctx)
	require.NoError(e, err)
	m := &monitor{T: e, promtool: promtool, dir: e.TempDir()}
	var rule struct{ Spec any }
	require.NoError(e, yaml.Unmarshal([]byte(e.mustShell("helm template network-driver "+chartDir+commonValues+
		" --set prometheus.rules.enabled=true --show-only templates/monitoring.yaml")), &rule))
	m.write("rules.yaml", rule.Spec)
	m.discover()
	return m
}

func (m *monitor) write(name string, content any) (path string) {
	text, err := yaml.Marshal(content)
	require.NoError(m, err)
	path = filepath.Join(m.dir, name)
	require.NoError(m, os.WriteFile(path, text, 0o600))
	return path
}

func (m *monitor) discover() {
	pods, err := m.Client.CoreV1().Pods(metav1.NamespaceSystem).
		List(m.ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=cilium-network-driver"})
	require.NoError(m, err)
	m.targets = pods.Items
}

var sampleLine = regexp.MustCompile(`(?m)^(up|cilium_networkdriver_\w+)(?:\{(.*)\})? (\S+)$`)

// scrape returns the value of each series.
func (m *monitor) scrape() map[string]string {
	series := map[string]string{}
	m.exported = ""
	for _, pod := range m.targets {
		component := pod.Labels["app.kubernetes.io/component"]
		text, err := m.Node(pod.Spec.NodeName).Run(m.ctx, fmt.Sprintf(
			`timeout 5 bash -c 'exec 3<>/dev/tcp/%s/%d && printf "GET /metrics HTTP/1.0\r\n\r\n" >&3 && cat <&3'`,
			pod.Status.PodIP, map[string]int{"agent": 9972, "operator": 9963}[component]))
		text += "\nup 1\n"
		if err != nil {
			text = "up 0\n"
		}
		m.exported += text
		for _, sample := range sampleLine.FindAllStringSubmatch(text, -1) {
			labels := fmt.Sprintf(`job="kube-system/cilium-network-driver-%s",instance=%q,`, component, pod.Name)
			if !strings.Contains(sample[2], `node="`) {
				labels += fmt.Sprintf("node=%q,", pod.Spec.NodeName)
			}
			series[sample[1]+"{"+labels+sample[2]+"}"] = sample[3]
		}
	}
	return series
}

// expect waits until exactly these alerts would fire if the present situation lasted for an hour.
func (m *monitor) expect(situation string, alerts ...alert) {
	m.Helper()
	type object = map[string]any
	var firing []object
	for _, a := range alerts {
		firing = append(firing, object{"labels": a.labels(), "value": 1})
	}
	var now map[string]string
	m.eventually(situation, func() string {
		var input []object
		now = m.scrape()
		for series, value := range now {
			growth := "0"
			if strings.Contains(series, "claim_operations_total") {
				growth = value // Kubelet repeats a failed call about once a minute.
			}
			input = append(input, object{"series": series, "values": value + "+" + growth + "x60"})
		}
		for series, value := range m.previous {
			if now[series] == "" {
				input = append(input, object{"series": series, "values": value + " stale"})
			}
		}
		file := m.write("test.yaml", object{"rule_files": []string{"rules.yaml"}, "tests": []object{{
			"interval": "1m", "input_series": input, "promql_expr_test": []object{{
				"expr":      `count by (alertname, node, network) (ALERTS{alertstate="firing"})`,
				"eval_time": "1h", "exp_samples": firing,
			}},
		}}})
		if out, err := exec.CommandContext(m.ctx, m.promtool, "test", "rules", file).CombinedOutput(); err != nil {
			return fmt.Sprintf("%v: %s", err, out)
		}
		return ""
	})
	m.previous = now
}
