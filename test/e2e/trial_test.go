// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

// withExec provides "kubectl exec POD -- COMMAND", which the model of kubelet lacks.
const withExec = `kubectl() {
	[ "$1" = exec ] || { command kubectl "$@"; return; }
	id=$(command kubectl get pod "$2" -o jsonpath='{.status.containerStatuses[0].containerID}')
	bin/lab --state %q exec node1 -- "nsenter -t \$(cat %s/${id#*//}/init.pid) -m -n -p ${*:4}"
}
export -f kubectl
`

// TestTrial runs what "make kind" does once the node has the images. Like a node of kind, a namespace node has a veth
// for its NIC, and a read-only /sys.
func TestTrial(t *testing.T) {
	e := imagesOnNamespaces(t, 1, lab.NodeOptions{})
	for _, run := range []string{"first run", "second run"} {
		out := e.mustShell(fmt.Sprintf(withExec, e.StateDir(), tasksDir) + "test/demo/trial.sh")
		require.Contains(e, out, "64 bytes from 10.1.0.", run)
	}
}
