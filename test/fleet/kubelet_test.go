// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/test/hostnode"
)

// kubelet makes kubelet's calls to one agent.
type kubelet struct {
	root   string
	plugin drapb.DRAPluginClient
}

func (k *kubelet) register(ctx context.Context) (err error) {
	k.plugin, err = hostnode.Register(ctx, k.root)
	return err
}

// pod is a scheduled pod with a generated claim for one device on the network.
type pod struct {
	agent  *agent
	device string
	claim  *resourceapi.ResourceClaim

	// start sets the fields below.
	sandbox types.Sandbox
	prepare time.Duration
	address netip.Addr
}

// schedule creates the claims for that many pods on each node.
func (c *cluster) schedule(agents []*agent, perNode int, prefix string) (pods []*pod) {
	for i := range perNode {
		for _, a := range agents {
			claim := claimtest.NewClaim(fmt.Sprintf("%s-%s-%d", prefix, a.name, i), claimtest.With("net", deviceName(i)),
				claimtest.FromClaim(`{"network":"`+network+`"}`))
			claim.UID = ""
			claim.Status.Allocation.Devices.Results[0].Pool = pools.Name(a.name, "pool")
			pods = append(pods, &pod{agent: a, device: deviceName(i), claim: claim})
		}
	}
	each(c.tb, pods, 8, c.createPodOf)
	c.createClaims(pods)
	return pods
}

func (c *cluster) createClaims(pods []*pod) {
	each(c.tb, pods, 8, func(p *pod) error {
		claims := c.admin.ResourceV1().ResourceClaims(p.claim.Namespace)
		created, err := claims.Create(c.tb.Context(), p.claim, metav1.CreateOptions{})
		if err != nil {
			return err
		}
		created.Status = p.claim.Status
		p.claim, err = claims.UpdateStatus(c.tb.Context(), created, metav1.UpdateOptions{})
		return err
	})
}

// createPodOf creates the pod's object, which the agent reads, and reserves the claim for it.
func (c *cluster) createPodOf(p *pod) error {
	reserved := &p.claim.Status.ReservedFor[0]
	object, err := c.admin.CoreV1().Pods(p.claim.Namespace).Create(c.tb.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: reserved.Name},
		Spec: corev1.PodSpec{
			NodeName:       p.agent.name,
			ResourceClaims: []corev1.PodResourceClaim{{Name: "net", ResourceClaimName: &p.claim.Name}},
			Containers:     []corev1.Container{{Name: "app", Image: "app"}},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	reserved.UID = object.UID
	p.claim.OwnerReferences = []metav1.OwnerReference{
		{APIVersion: "v1", Kind: "Pod", Name: object.Name, UID: object.UID, Controller: new(true)},
	}
	return nil
}

func (p *pod) claims() []*drapb.Claim {
	return []*drapb.Claim{{Namespace: p.claim.Namespace, Name: p.claim.Name, Uid: string(p.claim.UID)}}
}

func (k *kubelet) prepare(ctx context.Context, p *pod) error {
	answer, err := k.plugin.NodePrepareResources(ctx, &drapb.NodePrepareResourcesRequest{Claims: p.claims()})
	if failure := answer.GetClaims()[string(p.claim.UID)].GetError(); failure != "" {
		return errors.New(failure)
	}
	return err
}

func (k *kubelet) unprepare(ctx context.Context, p *pod) error {
	answer, err := k.plugin.NodeUnprepareResources(ctx, &drapb.NodeUnprepareResourcesRequest{Claims: p.claims()})
	if failure := answer.GetClaims()[string(p.claim.UID)].GetError(); failure != "" {
		return errors.New(failure)
	}
	return err
}

// start prepares the claim and attaches its device.
func (p *pod) start() error {
	ctx := p.agent.tb.Context()
	began := time.Now()
	if err := p.agent.kubelet.prepare(ctx, p); err != nil {
		return err
	}
	p.prepare = time.Since(began)
	p.address = p.agent.row(p.device).Config.Joined.Addresses[0].Addr()
	p.sandbox = p.agent.host.StartSandbox(p.claim.Status.ReservedFor[0].Name, p.claim.Name)
	p.sandbox.PodUID = p.claim.Status.ReservedFor[0].UID
	return p.agent.parts.Load().Manager.Executor.AttachFor(ctx, p.sandbox, executor.Caller{})
}

// stop detaches the device and unprepares the claim.
func (p *pod) stop() error {
	ctx := p.agent.tb.Context()
	p.agent.host.StopSandbox(p.sandbox.ID)
	if err := p.agent.parts.Load().Manager.Executor.Detach(ctx, p.sandbox); err != nil {
		return err
	}
	return p.agent.kubelet.unprepare(ctx, p)
}

// checkUnique returns an error if two pods have the same address, or a pod has one of the other addresses.
func checkUnique(pods []*pod, others map[netip.Addr]bool) error {
	seen := map[netip.Addr]bool{}
	for _, p := range pods {
		if seen[p.address] || others[p.address] {
			return fmt.Errorf("address %s of claim %s was allocated twice", p.address, p.claim.Name)
		}
		seen[p.address] = true
	}
	return nil
}
