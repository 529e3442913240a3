// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/cilium/networkdriver/test/lab/internal/cache"
	"github.com/cilium/networkdriver/test/lab/internal/proc"
)

// CiliumTagsEnv names the environment variable with further build tags for Cilium's programs.
const CiliumTagsEnv = "NETWORKDRIVER_LAB_CILIUM_TAGS"

// CiliumRelease is what "make push-cilium" has made for a lab whose primary network is [Cilium].
type CiliumRelease struct {
	// Command is the Helm command that it printed, and Chart is the file of the chart.
	Command, Chart string
	// CAFile is the certificate of the registry that the command names.
	CAFile string
	// OwnChart is the directory of Cilium's own chart.
	OwnChart string
}

// Cilium returns the result of "make push-cilium". The lab itself has installed Cilium's own chart, without the driver.
func (l *Lab) Cilium() CiliumRelease { return l.cilium }

// ciliumValues suit both kinds of nodes. The IPAM mode is Cilium's default, cluster-pool.
const ciliumValues = `k8sServiceHost: ` + managementAddress + `
k8sServicePort: 443
kubeProxyReplacement: %t
ipv6: {enabled: %t}
ipam: {operator: {clusterPoolIPv4PodCIDRList: [` + clusterCIDR + `], clusterPoolIPv6PodCIDRList: ["%s"]}}
operator: {replicas: 1}
# The lab's image has no Envoy, and none of the programs that mount or write sysctls outside the pod.
l7Proxy: false
envoy: {enabled: false}
hubble: {enabled: false}
sysctlfix: {enabled: false}
cni: {iptablesRemoveAWSRules: false}
cgroup: {autoMount: {enabled: false}}
bpf: {autoMount: {enabled: false}, mapDynamicSizeRatio: 0.0005}
# An emulated node is slow.
livenessProbe: {failureThreshold: 100}
`

// ciliumScript mounts the root of the node's cgroups, to which Cilium attaches its socket load balancer.
const ciliumScript = "mkdir -p /run/cilium/cgroupv2; mount -t cgroup2 cgroup2 /run/cilium/cgroupv2"

// ciliumModule is Cilium's Go module, in the version that integration/cilium requires.
type ciliumModule struct{ Dir, Version string }

func (m ciliumModule) chart() string { return filepath.Join(m.Dir, "install/kubernetes/cilium") }

func (b *builder) ciliumModule(ctx context.Context) (m ciliumModule, _ error) {
	cmd := exec.CommandContext(ctx, "go", "mod", "download", "-json", "github.com/cilium/cilium")
	cmd.Dir = filepath.Join(b.root, "integration", "cilium")
	out, err := cmd.Output()
	if err != nil {
		return m, fmt.Errorf("download Cilium's module: %w: %s", err, out)
	}
	return m, json.Unmarshal(out, &m)
}

// The lines of "make push-cilium".
var (
	pushedImage  = regexp.MustCompile(`(?m)^(?:Pushed|Kept) (\S+/(cilium/[a-z-]+):\S+)  `)
	printedChart = regexp.MustCompile(`(?m)^export CILIUM_CHART='(.*)'$`)
	printedHelm  = regexp.MustCompile(`(?m)^helm upgrade .*$`)
)

// buildCilium serves the base images, runs "make push-cilium" on them, and gives the result to the future nodes.
func (l *Lab) buildCilium(ctx context.Context, b *builder) error {
	if l.Arch() != AMD64 {
		return fmt.Errorf("the lab has no image of Cilium for %s", l.Arch())
	}
	module, err := b.ciliumModule(ctx)
	if err != nil {
		return err
	}
	// Each checkout has its own directory, and its labs take turns in it.
	work := b.cache.Path(cache.Artifact{Name: "cilium", Inputs: []string{b.root}})
	unlock, err := b.cache.Lock("cilium")
	if err != nil {
		return err
	}
	defer unlock()
	base, err := b.ciliumBase(ctx, module, work)
	if err != nil {
		return err
	}
	if err := l.startCompiler(ctx, b, module, base); err != nil {
		return err
	}
	registry, err := l.serveRegistry(ctx, l.spawner)
	if err != nil {
		return err
	}
	l.processes.Set(registryProcess, registry.process)
	if err := l.save(); err != nil {
		return err
	}
	store, err := l.startImageStore(ctx, registry)
	if err != nil {
		return err
	}
	defer store.stop()
	for _, name := range []string{ciliumAgentImage, ciliumOperatorImage} {
		mirrored := registry.Host + "/mirror/" + name + ":" + module.Version
		if err := store.push(ctx, filepath.Join(base, filepath.Base(name)+".tar"), "localhost/"+name+":base", mirrored); err != nil {
			return err
		}
	}
	l.progress.step("running make push-cilium")
	cmd := exec.CommandContext(ctx, "make", "push-cilium", "REGISTRY="+registry.Host+"/user", "CILIUM=",
		"CILIUM_REGISTRY="+registry.Host+"/mirror", "IMAGE_ARCHS="+AMD64, "CILIUM_BUILD="+work,
		"CILIUM_TAGS="+buildTag+","+os.Getenv(CiliumTagsEnv))
	cmd.Dir = b.root
	cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+registry.CAFile)
	output, err := cmd.CombinedOutput()
	out := string(output)
	pushed := pushedImage.FindAllStringSubmatch(out, -1)
	chart := printedChart.FindStringSubmatch(out)
	if err != nil || len(pushed) != 2 || chart == nil {
		return errors.Join(fmt.Errorf("make push-cilium did not push two images and a chart:\n%s", out), err)
	}
	l.cilium = CiliumRelease{
		Command: printedHelm.FindString(out), Chart: chart[1], CAFile: registry.CAFile, OwnChart: module.chart(),
	}
	for _, image := range pushed {
		// Cilium's published images are out of reach, so these also get the names in Cilium's own chart.
		if err := store.pull(ctx, image[1], "quay.io/"+image[2]+":"+module.Version); err != nil {
			return err
		}
	}
	return store.giveToNodes(ctx, b)
}

// startCompiler starts the server of lab-clang.
func (l *Lab) startCompiler(ctx context.Context, b *builder, module ciliumModule, base string) error {
	packages, err := l.hostPackages()
	if err != nil {
		return err
	}
	clang, err := packages.tree(ctx, "clang", packages.archive.Release, "clang-19")
	if err != nil {
		return err
	}
	root, err := b.cache.Ensure(ctx, cache.Artifact{Name: "cilium-compiler", Inputs: []string{clang, module.Version}},
		func(ctx context.Context, dir string) error {
			const script = `cp -al "$0"/. .; mkdir -p var/lib/cilium; cp -R --no-preserve=mode "$1"/bpf var/lib/cilium
chmod -R a+rX var; chmod a+rx .`
			return run(ctx, dir, nil, "sh", "-ec", script, clang, module.Dir)
		})
	if err != nil {
		return err
	}
	p, err := l.spawner.Start(proc.Command{
		Name: compilerProcess, Args: []string{filepath.Join(base, "lab-clang"), "serve", root},
		Log: filepath.Join(l.state, compilerProcess+".log"),
	})
	l.processes.Set(compilerProcess, p)
	return err
}

// The processes that a lab with Cilium has beside its control plane and nodes.
const compilerProcess, registryProcess = "clang", "registry"

// installCilium installs Cilium's own chart. Its agents then disable the CNI configuration that the nodes booted with.
func (l *Lab) installCilium(ctx context.Context, b *builder) error {
	l.progress.step("installing Cilium from its own chart")
	if err := errors.Join(l.addIPv6Router(), run(ctx, b.root, nil, "make", "bin/helm")); err != nil {
		return err
	}
	install := []string{"install", "cilium", l.cilium.OwnChart, "--kubeconfig", l.Kubeconfig(), "-n", "kube-system"}
	own := fmt.Sprintf(ciliumValues, l.nodeOptions.KubeProxy == "", l.hasIPv6(), inIPv6(clusterCIDR))
	for i, values := range []string{own, l.nodeOptions.CiliumValues} {
		file := filepath.Join(l.state, fmt.Sprintf("cilium-values-%d.yaml", i))
		if err := os.WriteFile(file, []byte(values), 0o644); err != nil {
			return err
		}
		install = append(install, "-f", file)
	}
	if err := run(ctx, b.root, nil, filepath.Join(b.root, "bin", "helm"), install...); err != nil {
		return err
	}
	kubectl := filepath.Join(l.arts.Bin, "kubectl")
	if err := run(ctx, b.root, nil, kubectl, "--kubeconfig", l.Kubeconfig(), "-n", "kube-system", "rollout", "status",
		"daemonset/cilium", "--timeout="+nodeReadyTimeout.String()); err != nil {
		return err
	}
	// The control plane reaches webhooks in pods through these routes.
	for _, n := range l.Nodes() {
		cidrs, err := exec.CommandContext(ctx, kubectl, "--kubeconfig", l.Kubeconfig(), "get", "ciliumnode", n.Name(),
			"-o", "jsonpath={.spec.ipam.podCIDRs[*]}").Output()
		for cidr := range strings.FieldsSeq(string(cidrs)) {
			via := n.Address()
			if strings.Contains(cidr, ":") {
				via = n.ipv6Address()
			}
			err = errors.Join(err, l.network.routeTo(cidr, via))
		}
		if err != nil {
			return fmt.Errorf("add the route to the pods of %s: %w", n.Name(), err)
		}
	}
	l.progress.step("Cilium is ready")
	return l.save()
}
