// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// dnsAddress is the name server that kubelet gives to pods.
const dnsAddress = "10.96.0.10"

// With kube-proxy, CoreDNS listens at this address and port, as the endpoint of dnsService.
const dnsEndpoint, dnsEndpointPort = "10.88.0.3", 1053

const dnsService = `apiVersion: v1
kind: Service
metadata: {name: kube-dns, namespace: kube-system}
spec: {clusterIP: ` + dnsAddress + `, ports: [{port: 53, protocol: UDP}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: kube-dns, namespace: kube-system, labels: {kubernetes.io/service-name: kube-dns}}
addressType: IPv4
endpoints: [{addresses: [%s]}]
ports: [{name: "", port: %d, protocol: UDP}]
`

// corefile has a short TTL, so that tests see a change at once.
const corefile = `cluster.local:%d {
  bind %s
  kubernetes {
    kubeconfig %s
    ttl 1
  }
}
`

// StartDNS serves the domain cluster.local to pods with CoreDNS. It keeps its files in dir. The first call compiles
// CoreDNS, which takes minutes.
func (l *Lab) StartDNS(ctx context.Context, dir string) (*Server, error) {
	b, err := newBuilder(BuildOptions{Cache: l.arts.Node.Cache})
	if err != nil {
		return nil, err
	}
	bin, err := b.build(ctx, component{name: "coredns", packages: []string{"."}})
	if err != nil {
		return nil, err
	}
	address := dnsAddress
	port := 53
	if l.nodeOptions.KubeProxy != "" {
		address = dnsEndpoint
		port = dnsEndpointPort
		manifest := filepath.Join(dir, "service.yaml")
		if err := os.WriteFile(manifest, fmt.Appendf(nil, dnsService, address, port), 0o644); err != nil {
			return nil, err
		}
		kubectl := filepath.Join(l.arts.Bin, "kubectl")
		if err := run(ctx, dir, nil, kubectl, "apply", "--kubeconfig", l.Kubeconfig(), "-f", manifest); err != nil {
			return nil, err
		}
	}
	config := filepath.Join(dir, "Corefile")
	if err := os.WriteFile(config, fmt.Appendf(nil, corefile, port, address, l.Kubeconfig()), 0o644); err != nil {
		return nil, err
	}
	return l.startServer(dir, managementBridge, address, 32, filepath.Join(bin, "coredns"), "-conf", config)
}
