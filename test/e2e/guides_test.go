// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/docs"
	"github.com/cilium/networkdriver/test/lab"
)

const (
	lanGuide    = "Documentation/guides/lan-address.md"
	dpdkGuide   = "Documentation/guides/dpdk.md"
	rdmaGuide   = "Documentation/guides/rdma-and-gpus.md"
	multusGuide = "Documentation/migration/convert.md"
)

// afterBlocks has what a test supplies or checks after a block of a guide, by a part of the block's text.
type afterBlocks map[string]func(output string)

// blocksOf returns the blocks of a page for which keep is true.
func (e *T) blocksOf(page string, keep func(docs.Block) bool) []docs.Block {
	blocks, err := docs.Blocks(repository)
	require.NoError(e, err)
	return slices.DeleteFunc(blocks, func(b docs.Block) bool { return b.File != page || !keep(b) })
}

// blockWith returns the first of the blocks that has the text.
func (e *T) blockWith(blocks []docs.Block, text string) docs.Block {
	i := slices.IndexFunc(blocks, func(b docs.Block) bool { return strings.Contains(b.Text, text) })
	require.NotEqual(e, -1, i, "none of the blocks %v has %q", blocks, text)
	return blocks[i]
}

// optionalObjects returns a block of objects that only some readers apply, as one that a test applies.
func (e *T) optionalObjects(page, text string) docs.Block {
	b := e.blockWith(e.blocksOf(page, func(b docs.Block) bool { return b.Lang == docs.YAML && b.Mark == "" }), text)
	b.Mark = docs.Apply
	return b
}

// changed returns the blocks with the changes that a guide asks of some readers, as pairs of an old and a new text.
func (e *T) changed(blocks []docs.Block, pairs ...string) []docs.Block {
	for pair := range slices.Chunk(pairs, 2) {
		e.blockWith(blocks, pair[0])
	}
	blocks = slices.Clone(blocks)
	for i, b := range blocks {
		blocks[i].Text = strings.NewReplacer(pairs...).Replace(b.Text)
	}
	return blocks
}

// followGuide runs the blocks until one fails. The last one must remove the guide's networks.
func (e *T) followGuide(blocks []docs.Block, after afterBlocks) {
	for text := range after {
		e.blockWith(blocks, text)
	}
	for _, b := range blocks {
		out, ok := e.checkBlock(b)
		if !ok {
			e.FailNow()
		}
		for text, run := range after {
			if strings.Contains(b.Text, text) {
				run(out)
			}
		}
	}
	e.waitNoNetworks()
}

// supplyImage gives an image of the lab the name under which a guide's reader builds it.
func (e *T) supplyImage(image, name string) {
	for _, n := range e.nodes {
		e.onNode(n, "ctr --namespace k8s.io images tag --force "+image+" registry.example.com/"+name)
	}
}

func (e *T) supplyMDNSImage() {
	require.NoError(e, e.ImportMDNS(e.ctx))
	e.supplyImage(lab.MDNSImage, "mdns:1")
}

// TestLANGuide follows the guide as written, and as a reader whose hypervisor filters MAC addresses and whose
// Kubernetes has no limits for DRA.
func TestLANGuide(t *testing.T) {
	e := startOnRelease(t)
	e.supplyMDNSImage()
	blocks := e.blocksOf(lanGuide, docs.Block.Runs)
	follow := func(e *T, blocks []docs.Block) {
		e.followGuide(blocks, afterBlocks{"kubectl exec guest": func(out string) {
			require.Contains(e, out, "\n10.88.0.53\n10.30.0.53\n")
			e.requireReachedFromLAN("10.88.0.53")
		}})
	}
	e.runSteps([]step{
		{"AsWritten", func(e *T) {
			e.needsKubernetes("1.36", "has no extended resources for DRA")
			follow(e, blocks)
		}},
		{"IPvlanWithClaims", func(e *T) {
			for _, n := range e.nodes {
				require.NoError(e, n.DropForeignMACs(e.ctx, true))
				e.atEnd(func() { require.NoError(e, n.DropForeignMACs(e.ctx, false)) })
			}
			const claims = "resourceClaims: [{name: fixed, resourceClaimTemplateName: fixed}, " +
				"{name: iot, resourceClaimTemplateName: iot}]"
			follow(e, e.changed(blocks, "--multicast", "--multicast --ipvlan default",
				"limits: {networkdriver.cilium.io/fixed: 1, networkdriver.cilium.io/iot: 1}",
				"claims: [{name: fixed}, {name: iot}]",
				"\n      containers:", "\n      "+claims+"\n      containers:",
				"\n  containers:", "\n  "+claims+"\n  containers:"))
		}},
	})
}

// TestDPDKGuide follows the guide as written, and as a reader whose SR-IOV operator has created the VFs. It supplies the
// restart of kubelet.
func TestDPDKGuide(t *testing.T) {
	e := startOnRelease(t)
	require.NoError(e, e.ImportDPDK(e.ctx))
	e.supplyImage(lab.DPDKImage, "dpdk:1")
	e.atEnd(func() {
		for _, n := range e.nodes {
			e.onNode(n, "rm -f /etc/sysctl.d/hugepages.conf /etc/modules-load.d/vfio-pci.conf; sysctl vm.nr_hugepages=0")
		}
		e.restartKubelets()
	})
	blocks := e.blocksOf(dpdkGuide, docs.Block.Runs)
	e.runSteps([]step{
		{"AsWritten", func(e *T) {
			e.followGuide(blocks, afterBlocks{
				"nr_hugepages": func(string) { e.restartKubelets() }, "kubectl logs testpmd": e.requireForwarded,
			})
		}},
		{"DividedVFs", func(e *T) {
			for _, n := range e.nodes {
				e.removeVFs(n)
				e.onNode(n, "echo 6 > /sys/class/net/"+lab.Uplink+"/device/sriov_numvfs")
			}
			divided := slices.Insert(e.changed(blocks, " --vfs 4", ""), 0, e.optionalObjects(dpdkGuide, "freed-vfs"))
			e.followGuide(divided, afterBlocks{
				"freed-vfs": func(string) {
					for _, n := range e.nodes {
						e.waitDevices(n.Name(), "vfs", 4)
					}
				},
				"kubectl logs testpmd": func(out string) {
					e.requireForwarded(out)
					require.Equal(e, "vfs", strings.TrimSpace(e.mustShell("kubectl ndev --no-headers | awk '{print $2}' | sort -u")),
						"the other VFs must stay out of every pool")
				},
				"kubectl ndev delete": func(string) { e.mustShell("kubectl delete ndcc freed-vfs") },
			})
		}},
	})
}

func (e *T) restartKubelets() {
	for _, n := range e.nodes {
		require.NoError(e, n.Restart(e.ctx, lab.Kubelet))
	}
}

func (e *T) requireForwarded(out string) {
	require.Contains(e, out, "5 packets received")
	require.Len(e, regexp.MustCompile(`X-packets: [1-9]`).FindAllString(out, -1), 4, "both ports must forward")
}

// TestRDMAGuide follows the guide in both RDMA modes, and with NICs that have addresses. It supplies Soft-RoCE, the
// routers and the effect of the reboot.
func TestRDMAGuide(t *testing.T) {
	e := startOnRelease(t)
	require.NoError(e, e.ImportRDMA(e.ctx))
	e.supplyImage(lab.RDMAImage, "perftest:1")
	blocks := e.blocksOf(rdmaGuide, docs.Block.Runs)
	shared := slices.DeleteFunc(
		e.changed(blocks, " --rdma", " --rdma --allow-shared-rdma", "allowSharedRDMA: false", "allowSharedRDMA: true"),
		func(b docs.Block) bool { return strings.Contains(b.Text, "netns_mode") })
	e.runSteps([]step{
		{"Exclusive", func(e *T) { e.followRDMAGuide(blocks, "netns_mode", "exclusive") }},
		{"Shared", func(e *T) { e.followRDMAGuide(shared, "modprobe -a", "shared") }},
		{"KeptAddresses", func(e *T) { e.keepRDMAAddresses(shared) }},
	})
}

// followRDMAGuide expects the mode after the block that has the text lastOnNode.
func (e *T) followRDMAGuide(blocks []docs.Block, lastOnNode, mode string) {
	e.undoRDMAGuideAtEnd()
	e.followGuide(blocks, afterBlocks{
		lastOnNode:             func(string) { e.bootWithSoftRoCE(mode) },
		"/bw/run fabric":       e.requireMeasured(1),
		"kubectl get ndprefix": e.routeRails,
		"/bw/run $rail":        e.requireMeasured(2),
	})
}

// keepRDMAAddresses follows the section for NICs that have an address, and a default route in their own table.
func (e *T) keepRDMAAddresses(blocks []docs.Block) {
	for rail, pf := range []string{lab.Uplink, lab.Uplink2} {
		var ports [2]lab.RailPort
		for i, n := range e.nodes {
			gateway := netip.MustParsePrefix(fmt.Sprintf("172.%d.7.%d/31", 24+rail, 2*i))
			ports[i] = lab.RailPort{Node: n, Gateways: []netip.Prefix{gateway}}
			e.atEnd(func() { e.onNode(n, "ip -4 address flush dev "+pf) })
			e.onNode(n, fmt.Sprintf(`set -e; ip link set %[1]s up; ip address add %[2]s/31 dev %[1]s
ip route add default via %[3]s dev %[1]s table %[4]d`, pf, gateway.Addr().Next(), gateway.Addr(), 101+rail))
		}
		e.startRail(pf, ports)
	}
	e.undoRDMAGuideAtEnd()
	rails := e.blockWith(blocks, "subnets:")
	rails.Text, _, _ = strings.Cut(rails.Text, "  subnets:")
	e.followGuide(e.changed([]docs.Block{
		e.blockWith(blocks, "modprobe -a"), rails, e.optionalObjects(rdmaGuide, "name: kept"),
		e.blockWith(blocks, "kind: StatefulSet"), e.blockWith(blocks, "/bw/run $rail"), e.blockWith(blocks, "configmap/bw"),
	}, "resourceClaimTemplateName: fabric", "resourceClaimTemplateName: kept"), afterBlocks{
		"modprobe -a":   func(string) { e.bootWithSoftRoCE("shared") },
		"/bw/run $rail": e.requireMeasured(2),
		"configmap/bw":  func(string) { e.mustShell("kubectl delete resourceclaimtemplate kept") },
	})
}

func (e *T) requireMeasured(times int) func(output string) {
	return func(out string) { require.Len(e, regexp.MustCompile(` 4096 +500 `).FindAllString(out, -1), times) }
}

func (e *T) undoRDMAGuideAtEnd() {
	e.atEnd(func() {
		e.mustShell("kubectl delete statefulsets,pods --all")
		e.deletePodsAndWaitForRelease()
		for _, n := range e.nodes {
			e.onNode(n, `rm -f /etc/modprobe.d/ib_core.conf /etc/modules-load.d/rdma-pods.conf
for device in $(ls /sys/class/infiniband); do rdma link delete $device; done`)
		}
	})
}

// bootWithSoftRoCE sets the RDMA mode that each node would have after a reboot, and gives both PFs an RDMA device.
func (e *T) bootWithSoftRoCE(wantMode string) {
	// The kernel changes the mode only while no pod has a network namespace.
	const scaleOperator = "kubectl -n kube-system scale deployment/cilium-network-driver-operator --replicas="
	e.mustShell(scaleOperator + "0")
	for _, n := range e.nodes {
		e.eventually("RDMA mode", func() string {
			return e.onNode(n, `mode=shared; grep -qsx 'options ib_core netns_mode=0' /etc/modprobe.d/*.conf && mode=exclusive
rdma system set netns $mode 2>&1 || true`)
		})
		require.Contains(e, e.onNode(n, "rdma system"), "netns "+wantMode)
		e.onNode(n, "set -e; modprobe rdma_rxe; rdma link add rxe0 type rxe netdev "+lab.Uplink+
			"; rdma link add rxe1 type rxe netdev "+lab.Uplink2)
	}
	e.mustShell(scaleOperator + "1" + rolledOut)
}

// routeRails configures the switch ports from the list of prefixes that the guide prints.
func (e *T) routeRails(list string) {
	for rail, pf := range []string{lab.Uplink, lab.Uplink2} {
		var ports [2]lab.RailPort
		for i, n := range e.nodes {
			row := regexp.MustCompile(n.Name() + ` .*"(172\.24\.\S+?)","(172\.25\.\S+?)"`).FindStringSubmatch(list)
			require.NotNil(e, row, "the list lacks the prefixes of %s", n.Name())
			ports[i] = lab.RailPort{Node: n, Gateways: []netip.Prefix{netip.MustParsePrefix(row[1+rail])}}
		}
		e.startRail(pf, ports)
	}
}

// TestMultusGuide follows the guide with the objects of Multus, but without Multus. [TestMultus] runs "Switch".
func TestMultusGuide(t *testing.T) {
	e := chartOnNamespaces(t, 1)
	router, err := e.StartLANServer(e.TempDir())
	require.NoError(e, err)
	e.stopAtEnd(router)
	const installCRDs = "kubectl create -f " + multusCRDs + `
kubectl wait --for=condition=Established --timeout=1m crd --all
`
	e.mustShell(installCRDs + `kubectl create -f examples/nad-macvlan.yaml -f ` + multusFiles + `web.yaml
kubectl rollout status deployment/web --timeout=3m`)
	state := func() string {
		return e.mustShell(`kubectl get network-attachment-definitions,sriovnetworknodepolicies -o json | jq '.items[].spec'
kubectl get configmap/sriovdp-config -o jsonpath='{.data}'; kubectl get deployment/web -o jsonpath='{.spec.template}'`)
	}
	before := state()
	dir := e.TempDir() + "/"
	blocks := e.blocksOf(multusGuide, func(b docs.Block) bool {
		return b.Lang == docs.Shell && !strings.Contains(b.Text, "helm ") // Those blocks are for the switch.
	})
	e.followGuide(e.changed(blocks, " saved.json", " "+dir+"saved.json", " converted.yaml", " "+dir+"converted.yaml",
		" final.yaml", " "+dir+"final.yaml", " lan.yaml", " "+dir+"lan.yaml"), afterBlocks{
		"kubectl patch": func(out string) { require.Regexp(e, `default/web-\S+ .* net1 +10\.88\.0\.1\d\d/24 .* Attached`, out) },
		// This is what uninstalling and installing Multus and the device plugin does to their objects.
		"rollout undo": func(string) {
			e.mustShell("kubectl delete configmap/sriovdp-config; kubectl delete -f " + multusCRDs + "\n" + installCRDs)
		},
	})
	require.Equal(e, before, state())
}
