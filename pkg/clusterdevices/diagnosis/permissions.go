// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"context"

	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
)

// caller is what the user of a diagnosis may do, so that a fix names no command that would only be refused.
type caller struct {
	// isTenant is true if the caller may not read the driver's objects outside namespaces.
	isTenant bool
	// mayCreatePods asks the API server, so only advice that depends on it calls it. It may be nil.
	mayCreatePods func(namespace string) bool
}

// askOnce returns a [caller.mayCreatePods] that makes one request for each namespace.
func askOnce(ctx context.Context, read *reader.Reader) func(string) bool {
	answers := map[string]bool{}
	return func(namespace string) bool {
		if _, isKnown := answers[namespace]; !isKnown {
			answers[namespace] = read.MayCreatePods(ctx, namespace)
		}
		return answers[namespace]
	}
}

// asAdministrator returns a fix that needs access to the nodes or to the driver's pods. The fix starts with a verb.
func (c caller) asAdministrator(fix string) string {
	if c.isTenant {
		return "ask an administrator to " + fix
	}
	return fix
}

// testWiring returns the advice to run the probes of a network. They need to read the cluster, and to create pods.
func (c caller) testWiring(network, namespace string) string {
	fix := "test the wiring: kubectl ndev connectivity " + network + " -n " + namespace
	if c.isTenant || c.mayCreatePods == nil || !c.mayCreatePods(namespace) {
		return "ask an administrator to " + fix
	}
	return fix
}
