// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/OpenPeeDeeP/depguard/v2"
	"golang.org/x/tools/go/analysis"
)

const module = "github.com/cilium/networkdriver/"

// base may be imported by every layer but the API.
const base = `pkg/concurrency pkg/crashpoint pkg/health pkg/httpserver pkg/ifname pkg/logging pkg/metrics
	pkg/policyroute pkg/problem pkg/program pkg/required pkg/statedir pkg/strictjson pkg/traffic pkg/version `

const (
	agent    = "pkg/networkdriver"
	forAgent = base + "api pkg/checkreport pkg/k8s pkg/kernel pkg/nic "
	forTools = base + "api pkg/checkreport pkg/k8s pkg/clusterdevices pkg/multus "
)

// layers maps a directory to the directories that its packages may import, apart from itself. The longest directory
// applies. Programs, tests and the directories without an entry may import anything.
func layers() map[string]string {
	all := map[string]string{
		"api":                         "",
		"operator":                    forTools + agent + "/types",
		"pkg/checkreport":             base + "api pkg/k8s",
		"pkg/clusterdevices":          base + "api pkg/k8s",
		"pkg/debugapi":                base,
		"pkg/hostdevice":              base + "pkg/kernel pkg/nic",
		"pkg/k8s":                     base + "api",
		"pkg/kernel":                  base,
		"pkg/multus":                  base + "api pkg/k8s",
		"pkg/multus/plan":             base + "api pkg/k8s " + agent + "/types",
		"pkg/ndev":                    forTools,
		"pkg/ndev/connectivity/probe": base + "pkg/kernel",
		"pkg/ndev/dryrun":             forTools + agent,
		"pkg/nic":                     base + "api pkg/kernel",
		agent:                         forAgent + "pkg/debugapi",
	}
	// The agent's four parts form a stack: node, claim, pod, device. Each may use those below it, and what all share.
	const (
		shared    = forAgent + agent + "/types " + agent + "/tables " + agent + "/phase " + agent + "/wiring "
		forDevice = shared + agent + "/device "
		forPod    = forDevice + agent + "/pod "
		forClaim  = forPod + agent + "/claim "
	)
	maps.Copy(all, map[string]string{
		agent + "/types":  forAgent,
		agent + "/phase":  base,
		agent + "/tables": forDevice,
		agent + "/wiring": shared,
		agent + "/device": forDevice,
		agent + "/dummy":  forDevice,
		agent + "/sriov":  forDevice,
		agent + "/pod":    forPod,
		agent + "/claim":  forClaim,
		agent + "/node":   forClaim + "pkg/debugapi",
		// A bridge's ports are cut off by the node's own firewall, which this kind therefore reads.
		agent + "/device/subinterface": forDevice + agent + "/pod/podtraffic/firewall/hostfilter",
	})
	for dir := range strings.FieldsSeq(base) {
		all[dir] = strings.Replace(base, dir, "", 1)
	}
	return all
}

// rulesFor returns depguard's rules for a package of the module.
func rulesFor(pkg string) depguard.LinterSettings {
	const seeLayers = "see the layers in tools/lint/layers.go"
	all := layers()
	layer := pkg
	for _, found := all[layer]; !found; _, found = all[layer] {
		layer = path.Dir(layer)
		if layer == "." {
			return nil
		}
	}
	allowed := []string{module + layer}
	for dir := range strings.FieldsSeq(all[layer]) {
		allowed = append(allowed, module+dir)
	}
	rules := depguard.LinterSettings{layer: {Allow: allowed, Deny: map[string]string{module: seeLayers}}}
	if strings.HasPrefix(pkg, agent+"/") {
		denied := map[string]string{}
		for _, kind := range []string{"dummy", "sriov", "device/netdev", "device/subinterface"} {
			if own := agent + "/" + kind; !strings.HasPrefix(pkg, own) {
				denied[module+own] = "only the agent's cell names a kind of device; use a trait"
			}
		}
		rules["agent"] = &depguard.List{Deny: denied}
	}
	if slices.Contains([]string{"pkg/k8s", "pkg/problem", "pkg/concurrency", "pkg/logging", "pkg/clusterdevices", "pkg/traffic"}, layer) {
		const why = "the kubectl plugin must also build for macOS"
		rules["portable"] = &depguard.List{
			Deny: map[string]string{"golang.org/x/sys/unix": why, "github.com/vishvananda/netlink": why},
		}
	}
	for _, rule := range rules {
		rule.ListMode = "lax"
		rule.Files = []string{"!$test"}
	}
	return rules
}

// layerAnalyzer runs depguard with the rules of each package. Depguard itself selects rules by absolute file names,
// which depend on where the repository is.
func layerAnalyzer() *analysis.Analyzer {
	return &analysis.Analyzer{Name: "layers", Doc: "report imports that cross the layers", Run: func(pass *analysis.Pass) (any, error) {
		pkg, isOurs := strings.CutPrefix(pass.Pkg.Path(), module)
		rules := rulesFor(pkg)
		if !isOurs || rules == nil || strings.HasSuffix(pkg, "test") {
			return nil, nil
		}
		return depguard.NewUncompiledAnalyzer(&rules).Analyzer.Run(pass)
	}}
}
