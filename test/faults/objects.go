// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/lab"
)

// forcedDeletion deletes running pods. With a grace period of 0, the API server removes each pod and its claim
// immediately.
func forcedDeletion(agentDown bool, grace int64, pods []kind) func(context.Context, *bench, int) error {
	return func(ctx context.Context, b *bench, _ int) error {
		names, err := b.started(ctx, pods...)
		if err != nil {
			return err
		}
		if agentDown {
			if err := b.killAgent(ctx); err != nil {
				return err
			}
		}
		b.fault()
		for _, name := range names {
			if err := b.deleteNow(ctx, grace, name); err != nil {
				return err
			}
			time.Sleep(time.Duration(b.rand.IntN(1000)) * time.Millisecond)
		}
		if agentDown {
			time.Sleep(5 * time.Second)
			if err := b.startAgent(ctx); err != nil {
				return err
			}
		}
		return b.gone(ctx, names...)
	}
}

// claimsDeleted force-deletes the claims of running pods, including their finalizers, and then deletes the pods.
func claimsDeleted(agentDown bool) func(context.Context, *bench, int) error {
	return func(ctx context.Context, b *bench, _ int) error {
		names, err := b.started(ctx, twoPods...)
		if err != nil {
			return err
		}
		if agentDown {
			if err := b.killAgent(ctx); err != nil {
				return err
			}
		}
		b.fault()
		claims := b.Client.ResourceV1().ResourceClaims(b.ns)
		list, err := claims.List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		for _, claim := range list.Items {
			if len(claim.OwnerReferences) != 1 || strings.HasPrefix(claim.OwnerReferences[0].Name, "stays-") {
				continue
			}
			if err := claims.Delete(ctx, claim.Name,
				metav1.DeleteOptions{GracePeriodSeconds: ptr.To[int64](0)}); err != nil {
				return err
			}
			if err := b.dropFinalizers(ctx, claim.Name); err != nil {
				return err
			}
		}
		time.Sleep(3 * time.Second)
		if agentDown {
			if err := b.startAgent(ctx); err != nil {
				return err
			}
		}
		return b.delete(ctx, 1, names...)
	}
}

func (b *bench) dropFinalizers(ctx context.Context, claim string) error {
	_, err := b.Client.ResourceV1().ResourceClaims(b.ns).Patch(ctx, claim, "application/merge-patch+json",
		[]byte(`{"metadata":{"finalizers":null}}`), metav1.PatchOptions{})
	return err
}

// reallocated makes the scheduler deallocate a named claim and allocate a different device to it, under the same UID,
// while kubelet is stopped and cannot call the driver. Another pod gets the claim's previous device in the meantime.
func reallocated(ctx context.Context, b *bench, _ int) error {
	claim, err := b.createClaim(ctx, "again")
	if err != nil {
		return err
	}
	allocatedDevice := func(ctx context.Context) string {
		c, err := b.Client.ResourceV1().ResourceClaims(b.ns).Get(ctx, claim, metav1.GetOptions{})
		if err != nil || c.Status.Allocation == nil || len(c.Status.Allocation.Devices.Results) == 0 {
			return ""
		}
		return c.Status.Allocation.Devices.Results[0].Device
	}
	first := claim + "-a"
	second := claim + "-b"
	if err := b.create(ctx, first, kind{template: "vf", vlan: firstVLAN, shape: "plain", claim: claim}); err != nil {
		return err
	}
	if err := b.running(ctx, first); err != nil {
		return err
	}
	had := allocatedDevice(ctx)
	if err := b.node.Signal(ctx, lab.Kubelet, unix.SIGSTOP); err != nil {
		return err
	}
	b.fault()
	err = b.delete(ctx, 0, first)
	if err == nil {
		err = b.eventually(ctx, "claim", func(ctx context.Context) string { return allocatedDevice(ctx) })
	}
	var others []string
	if err == nil {
		others, err = b.createAll(ctx, kind{template: "vf", vlan: firstVLAN + 1, shape: "plain"})
	}
	if err == nil {
		err = b.eventually(ctx, "the other pod's claim", func(ctx context.Context) string {
			pod, err := b.Client.CoreV1().Pods(b.ns).Get(ctx, others[0], metav1.GetOptions{})
			if err != nil {
				return err.Error()
			}
			if pod.Spec.NodeName == "" {
				return "is not scheduled"
			}
			return ""
		})
	}
	if err == nil {
		err = b.create(ctx, second, kind{template: "vf", vlan: firstVLAN, shape: "plain", claim: claim})
	}
	if err == nil {
		err = b.eventually(ctx, "claim", func(ctx context.Context) string {
			if now := allocatedDevice(ctx); now == "" || now == had {
				return fmt.Sprintf("has device %q, had %q", now, had)
			}
			return ""
		})
	}
	if err := errors.Join(err, b.node.Signal(ctx, lab.Kubelet, unix.SIGCONT)); err != nil {
		return err
	}
	names := append(others, second)
	if err := b.running(ctx, names...); err != nil {
		return err
	}
	b.recovered()
	if err := b.delete(ctx, 1, names...); err != nil {
		return err
	}
	return b.Client.ResourceV1().ResourceClaims(b.ns).Delete(ctx, claim, metav1.DeleteOptions{})
}

// reallocatedElsewhere makes the scheduler deallocate a named claim and allocate it on the peer node, under the same
// UID, while kubelet is stopped. The first node's late cleanup must not change the second node's claim status.
func reallocatedElsewhere(ctx context.Context, b *bench, number int) error {
	claim, err := b.createClaim(ctx, "moves")
	if err != nil {
		return err
	}
	first := claim + "-a"
	second := claim + "-b"
	k := kind{template: "vf", vlan: firstVLAN, shape: "plain", claim: claim}
	if err := b.create(ctx, first, k); err != nil {
		return err
	}
	if err := b.running(ctx, first); err != nil {
		return err
	}
	if err := b.node.Signal(ctx, lab.Kubelet, unix.SIGSTOP); err != nil {
		return err
	}
	b.fault()
	err = b.delete(ctx, 0, first)
	if err == nil {
		k.node = b.peer.node
		err = b.create(ctx, second, k)
	}
	if err == nil {
		err = b.ready(ctx, second)
	}
	if number%2 == 1 {
		err = errors.Join(err, b.killAgent(ctx), b.StartAgent(ctx, b.node))
	}
	if err := errors.Join(err, b.node.Signal(ctx, lab.Kubelet, unix.SIGCONT)); err != nil {
		return err
	}
	if err := b.restored(ctx); err != nil {
		return err
	}
	b.recovered()
	if err := b.eventually(ctx, "claim", func(ctx context.Context) string {
		now, err := b.Client.ResourceV1().ResourceClaims(b.ns).Get(ctx, claim, metav1.GetOptions{})
		if err != nil {
			return err.Error()
		}
		if d := now.Status.Devices; len(d) != 1 || !strings.HasPrefix(d[0].Pool, b.peer.node.Name()+"/") ||
			!meta.IsStatusConditionTrue(d[0].Conditions, "Ready") {
			return fmt.Sprintf("its status has %+v instead of one device of %s that is Ready", d, b.peer.node.Name())
		}
		return ""
	}); err != nil {
		return err
	}
	if err := b.delete(ctx, 1, second); err != nil {
		return err
	}
	return b.Client.ResourceV1().ResourceClaims(b.ns).Delete(ctx, claim, metav1.DeleteOptions{})
}

// laterVersion simulates a rollback: it raises the format version in the journal and in the claim status of running
// pods. Their devices must stay attached, and new pods must still start. It then restores the version, as an upgrade
// would.
func laterVersion(ctx context.Context, b *bench, _ int) error {
	names, err := b.started(ctx, twoPods...)
	if err != nil {
		return err
	}
	const now, later = `"version":([0-9]{1,2})\b`, `"version":100([0-9]{1,2})\b`
	to := map[string]string{now: `"version":100$1`, later: `"version":$1`}
	version := func(from string) error {
		if _, err := b.node.Run(ctx, fmt.Sprintf(`sed -E -i 's/%s/%s/' %s/*.json`, from,
			strings.ReplaceAll(to[from], "$", `\`), journalDir)); err != nil {
			return err
		}
		claims := b.Client.ResourceV1().ResourceClaims(b.ns)
		list, err := claims.List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		for _, claim := range list.Items {
			for i := range claim.Status.Devices {
				if data := claim.Status.Devices[i].Data; data != nil {
					data.Raw = regexp.MustCompile(from).ReplaceAll(data.Raw, []byte(to[from]))
				}
			}
			if _, err := claims.UpdateStatus(ctx, &claim, metav1.UpdateOptions{}); err != nil {
				return err
			}
		}
		return nil
	}
	if err := b.killAgent(ctx); err != nil {
		return err
	}
	if err := version(now); err != nil {
		return err
	}
	if err := b.startAgent(ctx); err != nil {
		return err
	}
	more, err := b.started(ctx, kind{template: "vf", vlan: firstVLAN + 2, shape: "plain"})
	if err != nil {
		return err
	}
	if err := b.running(ctx, append(names, b.witnessNames()...)...); err != nil {
		return err
	}
	if err := b.killAgent(ctx); err != nil {
		return err
	}
	if err := version(later); err != nil {
		return err
	}
	b.fault()
	if err := b.startAgent(ctx); err != nil {
		return err
	}
	if err := b.running(ctx, append(names, more...)...); err != nil {
		return err
	}
	b.recovered()
	return b.delete(ctx, 1, append(names, more...)...)
}

// twoAgents starts a second agent next to the first, as happens after the agent's pod is force-deleted, and then kills
// the first.
func twoAgents(ctx context.Context, b *bench, _ int) error {
	names, err := b.started(ctx, twoPods...)
	if err != nil {
		return err
	}
	const second = "second-agent"
	if err := b.node.Start(ctx, second, deploy.AgentCommand(b.node, "--prometheus-serve-addr=",
		"--socket-path=/run/second-agent.sock", "--shell-sock-path=/run/second-shell.sock")...); err != nil {
		return err
	}
	time.Sleep(10 * time.Second)
	b.fault()
	more, err := b.started(ctx, kind{template: "vf", vlan: firstVLAN + 2, shape: "plain"})
	if err != nil {
		return err
	}
	if err := b.killAgent(ctx); err != nil {
		return err
	}
	again, err := b.started(ctx, kind{template: "vf", vlan: firstVLAN, shape: "plain"})
	if err != nil {
		return err
	}
	if _, err := b.node.Stop(ctx, second); err != nil {
		return err
	}
	if err := b.startAgent(ctx); err != nil {
		return err
	}
	b.recovered()
	if _, err := b.node.Run(ctx, "rm -f /run/second-*"); err != nil {
		return err
	}
	return b.delete(ctx, 1, append(append(names, more...), again...)...)
}

// createClaim creates a claim that pods can name, and returns its name.
func (b *bench) createClaim(ctx context.Context, prefix string) (string, error) {
	b.pods++
	name := fmt.Sprintf("%s-%d", prefix, b.pods)
	return name, b.Apply(ctx, fmt.Appendf(nil, sharedClaim, name, b.ns, driverName))
}
