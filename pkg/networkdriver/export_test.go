// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"net/http"
	"testing"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/health"
)

// The script tests are in another package, because the example's manager imports this one.

var NewClientset = newClientset

// NodeConfigs serves the first config, which may be nil, and then the changes.
func NodeConfigs(first *v2alpha1.CiliumNetworkDriverNodeConfig, changes chan *v2alpha1.CiliumNetworkDriverNodeConfig,
) http.Handler {
	return &nodeConfigs{first: first, changes: changes}
}

// StartAgent returns the running application, its checks, and the function that stops it.
func StartAgent(t testing.TB, dir string, configs http.Handler, client *fake.Clientset, cells ...cell.Cell,
) (*hive.Hive, *health.Checks, func()) {
	a := newTestAgent(t, dir, configs, client, cells...).start(t)
	return a.hive, a.checks, a.stop
}
