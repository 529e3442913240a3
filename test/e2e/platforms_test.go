// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// releaseFilesEnv names a directory with the files of "make release". TestOwnCluster then installs those files.
const releaseFilesEnv = "NETWORKDRIVER_RELEASE_FILES"

// TestOwnCluster installs the driver from a registry, and then changes the node as Cilium and some distributions do.
func TestOwnCluster(t *testing.T) {
	var idle hostState
	e := startWithoutDriver(t)
	// No other test can use a release whose registry is gone.
	e.atEnd(func() {
		e.deleteObjects()
		e.removeRelease()
	})
	e.runSteps([]step{
		{"Install", func(e *T) {
			e.installFromRegistry()
			idle = e.createVFsByClusterConfig()
			e.mustShell("kubectl apply -f examples/deviceclasses.yaml -f examples/networks.yaml -f examples/pods-network.yaml")
			e.waitRunning("server", "client", "outsider")
			e.waitReachable("client", serverIP)
		}},
		{"DeleteCiliumsDirectory", func(e *T) { e.deleteJournalDirectory("/run/cilium") }},
		{"DeleteBackup", func(e *T) { e.deleteJournalDirectory("/run/cilium-network-driver") }},
		{"Restore", func(e *T) {
			e.deletePodsAndWaitForRelease("server", "client", "outsider")
			e.requireRestored(e.node, idle)
			require.Empty(e, e.onNode(e.node, "find /run/cilium/networkdriver /run/cilium-network-driver -name '*.json'"))
		}},
		{"NoexecHookDirectory", (*T).mountHookDirectoryNoexec},
		{"NoWarnings", (*T).restartWithoutWarnings},
		{"CiliumPrograms", (*T).attachCiliumPrograms},
	})
}

// installCommand is "make install" for the lab.
func (e *T) installCommand(registry *lab.Registry, plugins string) string {
	return fmt.Sprintf("SSL_CERT_FILE=%s make --no-print-directory install REGISTRY=%s/team IMAGE_ARCHS=%s "+
		"PLUGIN_DIR=%s FROM=%q", registry.CAFile, registry.Host, e.Arch(), plugins, os.Getenv(releaseFilesEnv))
}

// makeInstall runs "make install" with further variables, and returns its output.
func (e *T) makeInstall(registry *lab.Registry, plugins string, variables ...string) string {
	out := e.mustShell(e.installCommand(registry, plugins) + " " + strings.Join(variables, " "))
	e.Log(out)
	return out
}

// installFromRegistry runs "make install", changes a value with the Helm command of the manual, and runs it again.
func (e *T) installFromRegistry() {
	registry, err := e.StartRegistry(e.ctx)
	require.NoError(e, err)
	// The node keeps the images, so later steps need no registry.
	defer func() { require.NoError(e, registry.Stop()) }()
	plugins := e.TempDir()
	out := e.makeInstall(registry, plugins)
	require.Contains(e, out, "Release: installing network-driver in kube-system.")
	require.Contains(e, out, "node1, node2: NRI: socket found")
	require.Contains(e, out, lab.Uplink+" (igb, up to 7 VFs)")
	agent := e.agentPods()[e.node.Name()].Status.ContainerStatuses[0]
	require.True(e, agent.Ready, "make install waits")
	require.Contains(e, agent.ImageID, registry.Host+"/team/cilium/network-driver-agent@sha256:")
	version := e.mustShell("PATH=" + plugins + ":$PATH; kubectl ndev version")
	if _, tag, _ := strings.Cut(agent.Image, "network-driver-agent:"); os.Getenv(releaseFilesEnv) == "" {
		require.Contains(e, version, "v"+tag)
	}
	require.Contains(e, e.mustShell(plugins+"/kubectl_complete-ndev cre"), "create")

	// A tag that the registry lacks shows that the second run returns to the pushed images.
	e.mustShell(regexp.MustCompile(`(?m)^export CHART.*`).FindString(out) + `
helm upgrade network-driver "$CHART" -n kube-system --reset-then-reuse-values --set operator.replicas=1,image.tag=none`)
	out = e.makeInstall(registry, plugins)
	require.Contains(e, out, "Release: upgrading network-driver in kube-system")
	require.Contains(e, out, "1 of 1 operators")
	require.JSONEq(e, fmt.Sprintf(`{"networkDriver": {"enabled": true}, "image": {"registry": "%s/team"}, "operator": {"replicas": 1}}`,
		registry.Host), e.mustShell("helm get values network-driver -n kube-system -o json"))
	upgraded := e.agentPods()[e.node.Name()].Status.ContainerStatuses[0]
	require.True(e, upgraded.Ready)
	require.Equal(e, agent.ImageID, upgraded.ImageID)
}

// deleteJournalDirectory deletes a directory of the node under running pods. The agent must restart by itself, keep all
// prepared devices, and prepare a new one.
func (e *T) deleteJournalDirectory(dir string) {
	files := func() string {
		out, _, _, err := e.node.Exec(e.ctx, `cd /run/cilium/networkdriver && sha256sum *.json nics/*.json gates/*.json
cd /run/cilium-network-driver && sha256sum *.json`)
		require.NoError(e, err)
		return out
	}
	before := files()
	host := e.hostState(e.node)
	rows := e.allocations(e.node)
	require.Equal(e, 4*len(rows), strings.Count(before, "\n"), before)
	restarts := e.agentPods()[e.node.Name()].Status.ContainerStatuses[0].RestartCount
	e.onNode(e.node, "rm -rf "+dir+" || rm -rf "+dir) // the agent can rewrite a file during the first attempt
	e.eventually("the restarted agent", func() string {
		if s := e.agentPods()[e.node.Name()].Status.ContainerStatuses[0]; s.RestartCount != restarts+1 || !s.Ready {
			return fmt.Sprintf("%+v", s)
		}
		return cmp.Diff(before, files())
	})
	require.Empty(e, cmp.Diff(rows, e.allocations(e.node)))
	require.Empty(e, e.difference(e.node, host))
	name := filepath.Base(dir)
	e.inlineAddressPod(name, fmt.Sprintf(`{"vlan": 1002, "addresses": ["%s/24"]}`, neighborIP))
	e.waitRunning(name)
	e.waitReachable(name, outsiderIP)
	e.deletePods(name)
	// The agent removes a device's row after its files, and the next step counts both.
	e.waitForAllocations(e.node, len(rows))
	e.eventually("the journal", func() string { return cmp.Diff(before, files()) })
}

// mountHookDirectoryNoexec checks the reports of a running agent and of a starting one.
func (e *T) mountHookDirectoryNoexec() {
	dir := filepath.Dir(deploy.HookPath)
	e.onNode(e.node, fmt.Sprintf("mount --bind %s %[1]s && mount -o remount,bind,noexec %[1]s", dir))
	defer e.onNode(e.node, "umount --lazy "+dir)
	e.waitForOutput(`kubectl get ndnc -o jsonpath='{..conditions[?(@.type=="ContainerGate")].message}'`,
		"noexec", "agent.gateHook.hostDir")
	e.mustShell("kubectl -n kube-system delete pod " + e.agentPods()[e.node.Name()].Name)
	e.waitForOutput("kubectl -n kube-system get pods -o jsonpath='{..initContainerStatuses..terminated.message}'",
		"noexec", "agent.gateHook.hostDir")
}

func (e *T) restartWithoutWarnings() {
	for _, n := range e.nodes {
		e.deleteEvents(namespaceOf(n))
	}
	e.deleteEvents(e.ns)
	e.deleteEvents(metav1.NamespaceSystem)
	e.deleteAgent(e.node)
	e.mustShell("kubectl wait --for=condition=Ready --timeout=3m ndnc --all")
	e.waitForOutput("kubectl -n kube-system get events", "Serving")
	agent := e.agentPods()[e.node.Name()]
	events, err := e.Client.CoreV1().Events(metav1.NamespaceAll).List(e.ctx, metav1.ListOptions{FieldSelector: "type=Warning"})
	require.NoError(e, err)
	for _, event := range events.Items {
		if event.InvolvedObject.UID == agent.UID || event.Source.Component == "cilium-network-driver" {
			e.Errorf("Warning %s on %s: %s", event.Reason, event.InvolvedObject.Name, event.Message)
		}
	}
}

// attachCiliumProgram attaches a tc program that passes every frame and has the name of Cilium's program.
func (e *T) attachCiliumProgram(ifName string) {
	e.Helper()
	require.NoError(e, e.node.WriteFile(e.ctx, "/tmp/cil_from_netdev", passAllObject(), 0o644))
	e.onNode(e.node, fmt.Sprintf("tc qdisc add dev %s clsact && "+
		"tc filter add dev %[1]s ingress bpf direct-action obj /tmp/cil_from_netdev", ifName))
	e.atEnd(func() { e.onNode(e.node, "tc qdisc del dev "+ifName+" clsact") })
}

// passAllObject returns an ELF object whose section "classifier" has the BPF program "r0 = 0; exit".
func passAllObject() []byte {
	const names = "\x00.strtab\x00classifier\x00.symtab\x00main\x00\x00\x00\x00\x00\x00\x00\x00"
	type layout struct {
		Header   elf.Header64
		Program  [2]uint64
		Symbols  [2]elf.Sym64
		Names    [len(names)]byte
		Sections [4]elf.Section64
	}
	const program, symbols, text, sections = 64, 80, 128, uint64(128 + len(names))
	object := layout{
		Header: elf.Header64{
			Ident: [16]byte{0x7f, 'E', 'L', 'F', byte(elf.ELFCLASS64), byte(elf.ELFDATA2LSB), 1},
			Type:  uint16(elf.ET_REL), Machine: uint16(elf.EM_BPF), Version: 1,
			Shoff: sections, Ehsize: 64, Shentsize: 64, Shnum: 4, Shstrndx: 1,
		},
		Program: [2]uint64{0xb7, 0x95},
		Symbols: [2]elf.Sym64{1: {Name: 28, Info: elf.ST_INFO(elf.STB_GLOBAL, elf.STT_FUNC), Shndx: 2, Size: 16}},
		Names:   [len(names)]byte([]byte(names)),
		Sections: [4]elf.Section64{
			1: {Name: 1, Type: uint32(elf.SHT_STRTAB), Off: text, Size: uint64(len(names))},
			2: {Name: 9, Type: uint32(elf.SHT_PROGBITS), Flags: uint64(elf.SHF_ALLOC | elf.SHF_EXECINSTR), Off: program, Size: 16},
			3: {Name: 20, Type: uint32(elf.SHT_SYMTAB), Off: symbols, Size: 48, Link: 1, Info: 1, Entsize: 24},
		},
	}
	var out bytes.Buffer
	_ = binary.Write(&out, binary.LittleEndian, object) // a buffer takes any value of a fixed size
	return out.Bytes()
}

// attachCiliumPrograms puts the program on a VF, and on a macvlan parent with a claim in a VLAN.
func (e *T) attachCiliumPrograms() {
	e.attachCiliumProgram(vfName(0))
	e.attachCiliumProgram(lab.Uplink)
	e.mustShell(`kubectl patch ndcc sriov-workers --type=json -p '[
{"op": "add", "path": "/spec/spec/deviceManagerConfigs/macvlan",
 "value": {"enabled": true, "parents": [{"ifName": "ens1f0"}]}},
{"op": "add", "path": "/spec/spec/pools/-",
 "value": {"name": "shared", "claims": "Any", "filter": {"deviceManagers": ["macvlan"]}}}]'`)
	e.class("shared", "shared")
	e.template("tagged", e.one("shared"), config(`{"vlan": 1777}`))
	e.pod("tagged", e.node.Name(), "tagged")
	e.waitForEvent("tagged", "DeviceUnhealthy", "VLAN 1777", "this is a guess", "bpf.vlanBypass={0}")
	e.waitForOutput("kubectl get resourceclaims -o jsonpath='{..conditions..reason}'", "VLANMaybeFiltered")

	e.waitDevices(e.node.Name(), "sriov-pool", vfCount-1)
	e.waitForOutput("kubectl get ndnc -o jsonpath='{..skippedDevices}'", vfName(0)+" has Cilium's program cil_from_netdev")
	e.deletePodsAndWaitForRelease("tagged")
}
