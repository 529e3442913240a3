// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/test/lab"
)

func (b *bench) killContainerd(ctx context.Context) error {
	if _, err := b.node.Kill(ctx, lab.Containerd); err != nil {
		return err
	}
	return b.node.StartDaemon(ctx, lab.Daemon{Name: lab.Containerd})
}

func (b *bench) containerdDown(ctx context.Context) error {
	if _, err := b.node.Stop(ctx, lab.Containerd); err != nil {
		return err
	}
	time.Sleep(15 * time.Second)
	return b.node.StartDaemon(ctx, lab.Daemon{Name: lab.Containerd})
}

func (b *bench) restartKubelet(ctx context.Context) error {
	return b.node.Restart(ctx, lab.Kubelet)
}

// repeat calls do the given number of times, with random pauses.
func (b *bench) repeat(ctx context.Context, times int, do func(context.Context) error) error {
	for range times {
		if err := do(ctx); err != nil {
			return err
		}
		time.Sleep(time.Duration(1000+b.rand.IntN(4000)) * time.Millisecond)
	}
	return nil
}

// withoutNRI restarts containerd with NRI disabled. Pods must start once NRI is enabled again.
func withoutNRI(ctx context.Context, b *bench, _ int) error {
	const config = "/etc/containerd/config.toml"
	nri := func(off bool) error {
		if _, err := b.node.Run(ctx, fmt.Sprintf(`sed -i '/nri.v1.nri.\]/,/disable/ s/disable = .*/disable = %t/' %s && grep -q 'disable = %t' %s`, off, config, off, config)); err != nil {
			return err
		}
		return b.node.Restart(ctx, lab.Containerd)
	}
	if err := nri(true); err != nil {
		return err
	}
	names, err := b.createAll(ctx, twoPods...)
	if err != nil {
		return err
	}
	time.Sleep(20 * time.Second)
	b.fault()
	if err := nri(false); err != nil {
		return err
	}
	if err := b.running(ctx, names...); err != nil {
		return err
	}
	b.recovered()
	return b.delete(ctx, 1, names...)
}

// secondPodWaits calls do repeatedly while a second pod waits for the first pod's claim. The second pod must get the
// claim after the first is deleted.
func secondPodWaits(times int, do func(*bench, context.Context) error) func(context.Context, *bench,
	int) error {
	return func(ctx context.Context, b *bench, _ int) error {
		claim, err := b.createClaim(ctx, "shared")
		if err != nil {
			return err
		}
		first := claim + "-a"
		second := claim + "-b"
		if err := b.create(ctx, first, kind{template: "vf", vlan: firstVLAN, shape: "plain",
			claim: claim}); err != nil {
			return err
		}
		if err := b.running(ctx, first); err != nil {
			return err
		}
		if err := b.create(ctx, second, kind{template: "vf", vlan: firstVLAN, shape: "plain",
			claim: claim}); err != nil {
			return err
		}
		b.fault()
		if err := b.repeat(ctx, times, func(ctx context.Context) error { return do(b, ctx) }); err != nil {
			return err
		}
		if err := b.running(ctx, first); err != nil {
			return err
		}
		if err := b.delete(ctx, 1, first); err != nil {
			return err
		}
		if err := b.running(ctx, second); err != nil {
			return err
		}
		b.recovered()
		if err := b.delete(ctx, 1, second); err != nil {
			return err
		}
		return b.Client.ResourceV1().ResourceClaims(b.ns).Delete(ctx, claim, metav1.DeleteOptions{})
	}
}

const sharedClaim = `
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: %s, namespace: %s}
spec: {devices: {requests: [{name: net, exactly: {deviceClassName: vf}}],
  config: [{opaque: {driver: %s, parameters: {podIfName: net0, vlan: 1001}}}]}}
`

// checkpointLost deletes kubelet's DRA checkpoint while pods run. Kubelet then never calls Unprepare for any of them,
// so the round also replaces the witness pods.
func checkpointLost(ctx context.Context, b *bench, _ int) error {
	names, err := b.started(ctx, twoPods...)
	if err != nil {
		return err
	}
	if _, err := b.node.Stop(ctx, lab.Kubelet); err != nil {
		return err
	}
	if _, err := b.node.Run(ctx, "rm -f /var/lib/kubelet/dra_manager_state"); err != nil {
		return err
	}
	if err := b.node.StartDaemon(ctx, lab.Daemon{Name: lab.Kubelet}); err != nil {
		return err
	}
	if err := b.running(ctx, names...); err != nil {
		return err
	}
	b.fault()
	return b.resetBaseline(ctx, names)
}

// registrationEmptied repeatedly removes the sockets through which kubelet discovers the driver.
func registrationEmptied(duration time.Duration) func(context.Context, *bench, int) error {
	return func(ctx context.Context, b *bench, _ int) error {
		_, err := b.node.Run(ctx, fmt.Sprintf("end=$(($(date +%%s)+%d)); while [ $(date +%%s) -lt $end ]; do rm -rf /var/lib/kubelet/plugins_registry/*; sleep 1; done", int(duration.Seconds())))
		if err != nil {
			return err
		}
		b.fault()
		names, err := b.started(ctx, twoPods...)
		if err != nil {
			return err
		}
		b.recovered()
		return b.delete(ctx, 1, names...)
	}
}

// registrationFull starts the agent while kubelet's plugin registration directory has no space for a socket.
func registrationFull(ctx context.Context, b *bench, _ int) error {
	names, err := b.started(ctx, twoPods...)
	if err != nil {
		return err
	}
	if err := b.killAgent(ctx); err != nil {
		return err
	}
	const dir = "/var/lib/kubelet/plugins_registry"
	// The directory itself uses the only inode.
	if _, err := b.node.Run(ctx, "mount -t tmpfs -o nr_inodes=1 faults "+dir); err != nil {
		return err
	}
	err = b.StartAgent(ctx, b.node)
	var more []string
	if err == nil {
		more, err = b.createAll(ctx, kind{template: "vf", vlan: firstVLAN + 2, shape: "plain"})
	}
	if err == nil {
		err = b.running(ctx, names...)
	}
	time.Sleep(15 * time.Second)
	b.fault()
	_, umountErr := b.node.Run(ctx, "umount "+dir)
	if err := errors.Join(err, umountErr); err != nil {
		return err
	}
	if err := b.running(ctx, more...); err != nil {
		return err
	}
	b.recovered()
	return b.delete(ctx, 1, append(names, more...)...)
}

// recreateSandboxes kills the pods' sandboxes, so that kubelet creates new ones.
func recreateSandboxes(agentDown bool, pods []kind) func(context.Context, *bench, int) error {
	return func(ctx context.Context, b *bench, _ int) error {
		names, err := b.started(ctx, pods...)
		if err != nil {
			return err
		}
		rows, err := b.reader.Table(ctx, "networkdriver-dra-allocations")
		if err != nil {
			return err
		}
		if agentDown {
			if err := b.killAgent(ctx); err != nil {
				return err
			}
		}
		b.fault()
		mine := map[string]bool{}
		for _, name := range names {
			pod, err := b.Client.CoreV1().Pods(b.ns).Get(ctx, name, metav1.GetOptions{})
			if err != nil {
				return err
			}
			mine[string(pod.UID)] = true
		}
		for _, row := range rows {
			if mine[row.Pod] {
				delete(mine, row.Pod) // a bond has several rows
				if _, err := b.node.Run(ctx, "ctr -n k8s.io tasks kill -s SIGKILL "+row.Sandbox); err != nil {
					return err
				}
			}
		}
		if agentDown {
			time.Sleep(20 * time.Second) // wait for kubelet to try to create new sandboxes
			if err := b.startAgent(ctx); err != nil {
				return err
			}
		}
		// Until kubelet notices, the pods still appear Ready, with their devices in the old sandboxes.
		if err := b.restarted(ctx, names...); err != nil {
			return err
		}
		if err := b.running(ctx, names...); err != nil {
			return err
		}
		b.recovered()
		return b.delete(ctx, 1, names...)
	}
}

// namespaceGone kills all processes of the pods and removes their network namespaces before it deletes the pods. The
// agent keeps running.
func namespaceGone(ctx context.Context, b *bench, _ int) error {
	names, err := b.started(ctx, twoPods...)
	if err != nil {
		return err
	}
	b.fault()
	for _, name := range names {
		out, err := b.inPod(ctx, name, "readlink /proc/self/ns/net")
		if err != nil {
			return err
		}
		if _, err := b.node.Run(ctx, fmt.Sprintf(`for p in /proc/[0-9]*; do [ "$(readlink $p/ns/net)" = "%s" ] && kill -9 ${p#/proc/}; done
for f in /run/netns/*; do [ "net:[$(stat -Lc %%i $f)]" = "%s" ] && umount $f && rm -f $f; done; true`, out, out)); err != nil {
			return err
		}
	}
	return b.delete(ctx, 1, names...)
}

// cdiWiped empties the CDI directory and then forces the pods' containers to restart.
func cdiWiped(ctx context.Context, b *bench, _ int) error {
	names, err := b.started(ctx, twoPods...)
	if err != nil {
		return err
	}
	b.fault()
	if _, err := b.node.Run(ctx, "rm -rf /run/cdi/*"); err != nil {
		return err
	}
	for _, name := range names {
		pod, err := b.Client.CoreV1().Pods(b.ns).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		id := strings.TrimPrefix(pod.Status.ContainerStatuses[0].ContainerID, "containerd://")
		if _, err := b.node.Run(ctx, "ctr -n k8s.io tasks kill -s SIGKILL "+id); err != nil {
			return err
		}
	}
	err = b.eventually(ctx, "containers", func(ctx context.Context) string {
		for _, name := range names {
			pod, err := b.Client.CoreV1().Pods(b.ns).Get(ctx, name, metav1.GetOptions{})
			if err != nil {
				return err.Error()
			}
			if s := pod.Status.ContainerStatuses[0]; s.RestartCount == 0 || !s.Ready {
				return fmt.Sprintf("%s: %+v; %v", name, s, b.events(ctx, *pod))
			}
		}
		return ""
	})
	if err != nil {
		return err
	}
	b.recovered()
	return b.delete(ctx, 1, names...)
}

// cdiFull starts pods while the CDI directory is full.
func cdiFull(ctx context.Context, b *bench, _ int) error {
	// Keep the existing files and fill the remaining space.
	if _, err := b.node.Run(ctx, `mkdir -p /run/faults-cdi && cp /run/cdi/* /run/faults-cdi/ && mount -t tmpfs -o size=64k faults /run/cdi &&
cp /run/faults-cdi/* /run/cdi/ && { dd if=/dev/zero of=/run/cdi/filler bs=4k 2>/dev/null; true; }`); err != nil {
		return err
	}
	undo := func(ctx context.Context) error {
		_, err := b.node.Run(ctx, "umount /run/cdi && rm -rf /run/faults-cdi")
		return err
	}
	names, err := b.createAll(ctx, twoPods...)
	if err == nil {
		time.Sleep(15 * time.Second)
		out, podErr := b.node.Run(ctx, "cat "+seenDir+"/p* 2>/dev/null; true")
		if err = podErr; err == nil && out != "" {
			err = fmt.Errorf("containers started although the CDI directory is full: %s", out)
		}
	}
	b.fault()
	if err := errors.Join(err, undo(ctx)); err != nil {
		return err
	}
	if err := b.running(ctx, names...); err != nil {
		return err
	}
	b.recovered()
	return b.delete(ctx, 1, names...)
}
