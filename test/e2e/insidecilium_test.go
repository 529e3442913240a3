// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/lab"
)

const (
	insidePage        = "Documentation/installation/inside-cilium.md"
	upgradeCilium     = `helm upgrade cilium "$CILIUM_CHART" -n kube-system --reset-then-reuse-values `
	ciliumRolledOut   = "\nkubectl -n kube-system rollout status daemonset/cilium --timeout=10m"
	operatorRolledOut = "\nkubectl -n kube-system rollout status deployment/cilium-operator --timeout=10m"
	crdOwners         = `kubectl get crd -l app.kubernetes.io/part-of=cilium-network-driver ` +
		`-o jsonpath='{range .items[*]}{.metadata.annotations.meta\.helm\.sh/release-name}{"\n"}{end}' | sort -u`
	// lanPod takes the pod's name, its node, and its metadata and resources.
	lanPod = `kubectl apply -f - <<'END'
{apiVersion: v1, kind: Pod, metadata: {name: %s, %[3]s}, spec: {nodeSelector: {kubernetes.io/hostname: %[2]s},
  terminationGracePeriodSeconds: 0, containers: [{name: app, image: "` + lab.TestImage + `", %[4]s
    command: [sh, -c, "echo served >/tmp/index.html; exec httpd -f -h /tmp"]}]}}
END`
	withLimit      = "resources: {limits: {networkdriver.cilium.io/lan: 1}},"
	withAnnotation = "annotations: {k8s.v1.cni.cncf.io/networks: lan}"
)

// TestInsideCilium moves the driver into the real Cilium and out again, while two pods ping each other on its network.
func TestInsideCilium(t *testing.T) {
	e := imagesOnNamespaces(t, 2, lab.NodeOptions{PrimaryNetwork: lab.Cilium})
	e.mustShell(strings.Replace(installScript, "=true", "=true,multusAnnotations.enabled=true", 1))
	e.mustShell("kubectl ndev create lan --macvlan " + lab.Uplink + " --subnet 10.1.0.0/24")
	e.mustShell(fmt.Sprintf(lanPod, "client", "node1", "", withLimit) + "\n" +
		fmt.Sprintf(lanPod, "server", "node2", "labels: {app: server}", withLimit) +
		"\nkubectl expose pod server --port 80")
	e.waitRunning("client", "server")
	server := e.serverAddress()
	e.waitReachable("client", server)
	e.mustInPod("client", "ping -i 0.2 "+server+" >/tmp/ping 2>&1 </dev/null &")

	e.runSteps([]step{
		{"SwitchIn", (*T).switchIntoCilium},
		{"Tools", (*T).useToolsInsideCilium},
		{"TwoTeams", func(e *T) {
			macvlan := teams{e, "macvlan", "", 91}
			macvlan.apply()
			macvlan.deleteOlder()
			macvlan.deleteRest()
		}},
		{"Restart", func(e *T) {
			e.mustShell("kubectl -n kube-system rollout restart daemonset/cilium" + ciliumRolledOut)
			e.requireClaimWorks("restarted")
			e.waitForEvent("gap", "NetworksIgnored")
			e.deletePods("gap")
		}},
		{"OwnChart", (*T).upgradeToCiliumsOwnChart},
		{"Faults", (*T).faultsInsideCilium},
		{"SwitchOut", func(e *T) {
			e.requireRefusal(installScript, "the network driver runs inside Cilium")
			e.runInsideBlock("separate.json")
			require.Equal(e, "network-driver\n", e.mustShell(crdOwners))
			e.requireClaimWorks("separate")
		}},
		{"NoPingLost", func(e *T) {
			sequence := regexp.MustCompile(`seq=(\d+)`).FindAllStringSubmatch(e.mustInPod("client", "cat /tmp/ping"), -1)
			require.Greater(e, len(sequence), 100)
			for i, reply := range sequence {
				require.Equal(e, fmt.Sprint(i), reply[1])
			}
			require.Contains(e, e.mustInPod("client", "ps"), "ping -i", "the ping still runs")
			e.Logf("%d pings in a row were answered", len(sequence))
		}},
		{"Preflight", func(e *T) {
			const values = "preflight.enabled=true" // The lab has no Envoy.
			e.mustShell(strings.Replace(e.pageBlock(insidePage, values), values, values+",envoy.enabled=false", 1))
		}},
	})
}

// runInsideBlock runs the manual's block that writes a file, with pairs of old and new text replaced. It keeps that file
// out of the repository.
func (e *T) runInsideBlock(file string, replacements ...string) {
	replacer := strings.NewReplacer(append(replacements, file, e.TempDir()+"/"+file)...)
	e.mustShell(replacer.Replace(e.pageBlock(insidePage, ">"+file)))
}

func (e *T) requireRefusal(script, message string) {
	e.Helper()
	out, err := e.Shell(e.ctx, repository, script, nil)
	require.Error(e, err, out)
	require.Contains(e, out, message)
}

func (e *T) switchIntoCilium() {
	e.requireRefusal(e.Cilium().Command, "run helm uninstall network-driver -n kube-system")
	// An annotated pod is created while no webhook exists.
	const uninstall = "helm uninstall network-driver -n kube-system --wait"
	gap := "{ " + uninstall + "\n" + fmt.Sprintf(lanPod, "gap", "node1", withAnnotation, "") + "\n}"
	e.runInsideBlock("inside.json", uninstall, gap)
	e.mustShell(operatorRolledOut)
	require.Equal(e, "cilium\n", e.mustShell(crdOwners))
	e.mustShell(e.Cilium().Command + ciliumRolledOut)
	require.Equal(e, "cluster-pool 10.244.0.0/16 true", e.mustShell("kubectl -n kube-system get configmap cilium-config "+
		"-o jsonpath='{.data.ipam} {.data.cluster-pool-ipv4-cidr} {.data.enable-network-driver}'"), "the user's values")
	e.requireClaimWorks("inside")
}

// upgradeToCiliumsOwnChart removes the driver as "cilium upgrade" does, and follows the plugin's advice.
func (e *T) upgradeToCiliumsOwnChart() {
	e.mustShell("helm upgrade cilium " + e.Cilium().OwnChart + " -n kube-system --reset-then-reuse-values" + ciliumRolledOut)
	e.mustShell(fmt.Sprintf(lanPod, "waiting", "node1", "", withLimit))
	require.Contains(e, e.mustShell("kubectl ndev pod waiting || true"), "Cilium's own chart")
	printed := e.mustShell("kubectl ndev list 2>&1")
	require.Contains(e, printed, "run: "+e.Cilium().Command+"\n")
	e.mustShell(e.Cilium().Command + ciliumRolledOut + operatorRolledOut)
	e.waitRunning("waiting")
	e.waitReachable("waiting", e.serverAddress())
	e.deletePods("waiting")
}

// requireClaimWorks starts a pod on the network, and pings a pod that has been running on the other node.
func (e *T) requireClaimWorks(pod string) {
	e.Helper()
	e.mustShell(fmt.Sprintf(lanPod, pod, "node1", "", withLimit))
	e.waitRunning(pod)
	e.waitReachable(pod, e.serverAddress())
	e.deletePods(pod)
}

func (e *T) serverAddress() string {
	return e.mustShell(`kubectl get ndaddr -o jsonpath='{.items[?(@.spec.pod.name=="server")].spec.address}'`)
}

// requirePrimaryNetworkWorks starts a pod without a claim on node1, which must reach a Service on the other node.
func (e *T) requirePrimaryNetworkWorks() {
	e.Helper()
	e.mustShell(fmt.Sprintf(lanPod, "plain", "node1", "", ""))
	e.waitRunning("plain")
	address := e.mustShell("kubectl get service server -o jsonpath={.spec.clusterIP}")
	e.eventually("the Service", func() string {
		out, _ := e.inContainer(e.getPod("plain"), httpGet(address, 80, "/"))
		return problemIf(!strings.HasSuffix(out, "served"), out)
	})
	e.deletePods("plain")
}

func httpGet(host string, port int, path string) string {
	return fmt.Sprintf(`sh -c '(printf "GET %s HTTP/1.0\r\n\r\n"; sleep 1) | nc -w 3 %s %d'`, path, host, port)
}

// ciliumPod waits for the only running pod with a label, such as Cilium's agent on node1.
func (e *T) ciliumPod(labels, fields string) (pod *corev1.Pod) {
	e.Helper()
	e.eventually("the pod with "+labels, func() string {
		list, err := e.Client.CoreV1().Pods(metav1.NamespaceSystem).List(e.ctx,
			metav1.ListOptions{LabelSelector: labels, FieldSelector: fields})
		require.NoError(e, err)
		if len(list.Items) != 1 || list.Items[0].DeletionTimestamp != nil || containerOf(&list.Items[0]) == "" {
			return fmt.Sprintf("there are %d, or its container does not run", len(list.Items))
		}
		pod = &list.Items[0]
		return ""
	})
	return pod
}

func (e *T) ciliumAgent() *corev1.Pod    { return e.ciliumPod("k8s-app=cilium", "spec.nodeName=node1") }
func (e *T) ciliumOperator() *corev1.Pod { return e.ciliumPod("io.cilium/app=operator", "") }

// waitOutput waits until a command in a pod prints all the words.
func (e *T) waitOutput(pod func() *corev1.Pod, command string, words ...string) {
	e.Helper()
	e.eventually(command, func() string {
		out, _ := e.inContainer(pod(), command)
		return problemIf(!containsAll(out, words), fmt.Sprintf("lacks one of %q: %s", words, out))
	})
}

func (e *T) useToolsInsideCilium() {
	e.mustShell(upgradeCilium + "--set prometheus.enabled=true" + ciliumRolledOut + operatorRolledOut)
	e.waitOutput(e.ciliumAgent, "cilium-dbg version", "Daemon: 1.20.5 networkdriver-")
	e.waitOutput(e.ciliumAgent, "cilium-dbg statedb", "networkdriver-dra-allocations", `"lan"`)
	e.waitOutput(e.ciliumAgent, "networkdriver-dbg networkdriver", "client", "Attached")
	e.waitOutput(e.ciliumAgent, "networkdriver-dbg networkdriver check", "connected")
	e.waitOutput(e.ciliumAgent, "sh -c 'networkdriver-dbg bugreport | /bin/busybox tar -tz'", "journal")
	e.waitOutput(e.ciliumAgent, httpGet("127.0.0.1", 9962, "/metrics"), "cilium_networkdriver_registered 1")
	e.waitOutput(e.ciliumAgent, httpGet(e.ciliumOperator().Status.HostIP, 9963, "/metrics"),
		"cilium_networkdriver_operator_leader 1")
	e.mustShell("kubectl label resourceclaimtemplate lan networkdriver.cilium.io/network-attachment=true")
	e.eventually("the webhook", func() string {
		out, err := e.Shell(e.ctx, repository, fmt.Sprintf(lanPod, "annotated", "node1", withAnnotation, ""), nil)
		return problemIf(err != nil, out)
	})
	e.waitRunning("annotated")
	require.Empty(e, e.interfaceProblem("annotated", "net1"))
	e.deletePods("annotated")
}

// TestCiliumNeedsItsOwnCgroup has a harmless pod with Cilium's mount. [TestInsideCilium] is its control.
func TestCiliumNeedsItsOwnCgroup(t *testing.T) {
	e := startOnNamespaces(t, 1, lab.NodeOptions{})
	pod := e.podObject("bpf", "")
	pod.Spec.Volumes = []corev1.Volume{{Name: "bpf", VolumeSource: corev1.VolumeSource{
		HostPath: &corev1.HostPathVolumeSource{Path: "/sys/fs/bpf"},
	}}}
	pod.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "bpf", MountPath: "/sys/fs/bpf"}}
	e.createPod(pod)
	e.waitForEvent("bpf", "no cgroup and cgroup namespace of its own")
	e.onNode(e.node, "umount /sys/fs/bpf")
	e.waitForEvent("bpf", "no bpffs of its own")
	require.Empty(e, containerOf(e.getPod("bpf")))
}
