// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/test/lab"
)

// stagedVolume is a block device whose file system is mounted as a CSI driver's NodeStageVolume does it.
type stagedVolume struct {
	node        *lab.Node
	device, dir string
}

func (e *T) stageVolume(n *lab.Node, name string) stagedVolume {
	e.Helper()
	v := stagedVolume{node: n, dir: "/var/lib/kubelet/plugins/kubernetes.io/csi/csi.example.com/" + name + "/globalmount"}
	v.device = strings.TrimSpace(e.onNode(n, `set -e; modprobe loop; image=/var/lib/`+name+`.img; truncate -s 8M $image
device=$(losetup --find --show $image); mkfs.ext4 -q $device
mkdir -p `+v.dir+`; mount -t ext4 $device `+v.dir+`; echo $device`))
	// Removing the directory ends every copy of the mount, so it must not happen earlier.
	e.atEnd(func() {
		e.onNode(n, "umount "+v.dir+"; rmdir "+v.dir+"; losetup -d "+v.device+"; rm /var/lib/"+name+".img")
	})
	return v
}

// unstage unmounts the volume on the node. It returns what still uses the device: the processes that have a mount of
// it, and the error of wipefs, which opens the device exclusively.
func (e *T) unstage(v stagedVolume) (users string) {
	e.Helper()
	return e.onNode(v.node, "umount "+v.dir+" || exit\n"+
		"grep -ls ' "+v.device+" ' /proc/[0-9]*/mountinfo; wipefs --all --quiet "+v.device+" 2>&1; true")
}

// TestForeignMounts stages a volume before each start of the agent, and unmounts it under the running agent.
func TestForeignMounts(t *testing.T) {
	e := startOnRelease(t)
	n := e.node
	const (
		agents  = "kubectl -n kube-system "
		upgrade = "helm upgrade network-driver ./install/helm/cilium-network-driver -n kube-system " +
			"--reset-then-reuse-values --force-conflicts --set admissionPolicies.agents="
	)
	e.atEnd(func() { e.mustShell(upgrade + "true" + agentRolledOut) })

	volume := e.stageVolume(n, "narrow")
	e.mustShell(agents + "delete pod " + e.agentPods()[n.Name()].Name + agentRolledOut)
	require.Empty(e, e.unstage(volume))

	volume = e.stageVolume(n, "unchecked")
	e.mustShell(upgrade + "false" + agentRolledOut)
	require.Empty(e, e.unstage(volume))
	const events = "kubectl -n kube-system get events --field-selector reason=ForeignMount"
	require.NotContains(e, e.mustShell(events), "globalmount")

	e.Log("The control: with all of kubelet's plugins, the agent holds the volume and reports that.")
	volume = e.stageVolume(n, "held")
	patch := func(volume, mount string) {
		e.mustShell(agents + `patch daemonset cilium-network-driver -p '{"spec": {"template": {"spec": {
"volumes": [{"name": "all-plugins", ` + volume + `}], "containers": [{"name": "cilium-agent",
"volumeMounts": [{"mountPath": "/var/lib/kubelet/plugins", ` + mount + `}]}]}}}}'` + agentRolledOut)
	}
	e.atEnd(func() { patch(`"$patch": "delete"`, `"$patch": "delete"`) }) // Helm keeps what others have added.
	patch(`"hostPath": {"path": "/var/lib/kubelet/plugins"}`, `"name": "all-plugins"`)
	users := e.unstage(volume)
	require.Contains(e, users, "mountinfo")
	require.Contains(e, users, "busy")
	e.waitForOutput(events, volume.dir, "mount only")
}
