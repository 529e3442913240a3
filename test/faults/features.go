// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// feature is a kind of pod interface that has more state than one device. Its network and its claim template have the
// same name.
type feature struct {
	template, description, pool string
	devices                     int
	// network and parameters are YAML fields of the network's spec and of the claim's parameters.
	network, parameters string
	// shows is what the pod's output of showInterface must contain.
	shows []string
}

// netPolicy is the template of the pods that a policy isolates, and isFiltered is the command that proves it.
const netPolicy, isFiltered = "net-policy", `ping -c 1 -W 1 10.10.0.254 2>&1 | grep -q "not permitted"`

var features = []feature{
	{
		"net-bond", "bond", "sriov-pool", 2,
		"vlan: 1007, subnets: [{cidr: 10.7.0.0/24}]", "bond: {mode: ActiveBackup, allowSamePF: true}",
		[]string{"bond mode active-backup", "inet 10.7.0.", "members: 2"},
	},
	// The policy isolates this network too, and must let the lease's renewal pass.
	{"net-lease", "lease", "macvlan", 1, "dhcp: {}, policy: {}", "", []string{"inet 10.77.9.", "dynamic"}},
	{
		"net-bridge", "bridge", "bridge", 1,
		"vlan: 1008, subnets: [{cidr: 10.8.0.0/24}]", "bridgePort: {spoofCheck: true}",
		[]string{"veth", "LOWER_UP", "inet 10.8.0."},
	},
	{
		// A /31 has one address, so a leaked address or a changed prefix fails the next round.
		"net-rail", "rail prefix", "sriov-pool", 1,
		"vlan: 1009, rails: [{pool: sriov-pool}], " +
			"subnets: [{pool: sriov-pool, cidr: 10.9.0.0/24, perNode: {prefixLength: 31, gatewayOffset: 0}}]", "",
		[]string{"inet 10.9.0.1/31", "10.9.0.0/24 via 10.9.0.0 dev net0", "from 10.9.0.1 lookup"},
	},
	{
		netPolicy, "policy", "sriov-pool", 1,
		"vlan: 1010, subnets: [{cidr: 10.10.0.0/24, exclude: [10.10.0.254]}], policy: {}", "",
		[]string{"inet 10.10.0."},
	},
}

// featureObjects returns the networks and templates of all features, and a policy that allows nothing.
func featureObjects() string {
	all := `
---
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {name: isolate, namespace: NAMESPACE, annotations: {k8s.v1.cni.cncf.io/policy-for: "net-lease,` + netPolicy + `"}}
spec: {podSelector: {}, policyTypes: [Ingress, Egress]}`
	for _, f := range features {
		if !strings.Contains(f.network, "rails:") { // rails name their pools
			f.network += ", pools: [" + f.pool + "]"
		}
		all += fmt.Sprintf(`
---
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverNetwork
metadata: {name: %s}
spec: {namespaceSelector: {}, %s}`, f.template, f.network)
		all += fmt.Sprintf(kindTemplate, f.template, f.pool, "network: "+f.template+", "+f.parameters, f.devices)
	}
	return all
}

// serveFeatures installs the CRD and the permissions for network policy, and starts a DHCP server.
func serveFeatures(ctx context.Context, c *deploy.Cluster, dir string) (*lab.Server, error) {
	out, err := c.Shell(ctx, ".", `helm template network-driver ./install/helm/cilium-network-driver -n kube-system \
  --set networkDriver.enabled=true,networkPolicy.enabled=true -s templates/networkpolicy.yaml | kubectl apply -f -`, nil)
	if err != nil {
		return nil, fmt.Errorf("install network policy: %w: %s", err, out)
	}
	dir, err = filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	return c.StartDHCPServer(dir, "--no-ping")
}

// featureJobs kills the agent under each feature in turn, and injects the other faults under all of them at once.
func featureJobs() (jobs []job) {
	var pods []kind
	for _, f := range features {
		pods = append(pods, kind{template: f.template, shape: "plain"})
	}
	jobs = append(podJobs("all features", pods), job{
		fault: "agent and containerd killed", description: "all features, while pods run", rounds: 3,
		run: func(ctx context.Context, b *bench, _ int) error {
			names, err := b.started(ctx, pods...)
			if err != nil {
				return err
			}
			b.fault()
			if err := errors.Join(b.killAgent(ctx), b.killContainerd(ctx), b.startAgent(ctx)); err != nil {
				return err
			}
			b.recovered()
			time.Sleep(leaseTime) // only a renewed lease keeps its address
			return errors.Join(b.running(ctx, names...), b.delete(ctx, 1, names...))
		},
	})
	for i, f := range features {
		jobs = append(jobs, killJobs(f.template, f.description, i, append(slices.Clone(kindPoints), crashpoint.CDIBefore))...)
	}
	return inKindsCluster("features", jobs)
}

// leaseTime is that of the lab's DHCP server.
const leaseTime = 2 * time.Minute
