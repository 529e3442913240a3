// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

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
			owner := claim.Status.ReservedFor[0]
			claim.UID = ""
			claim.Status.Allocation.Devices.Results[0].Pool = pools.Name(a.name, "pool")
			claim.OwnerReferences = []metav1.OwnerReference{
				{APIVersion: "v1", Kind: "Pod", Name: owner.Name, UID: owner.UID, Controller: new(true)},
			}
			pods = append(pods, &pod{agent: a, device: deviceName(i), claim: claim})
		}
	}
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
	ctx := p.agent.node.T.Context()
	began := time.Now()
	if err := p.agent.kubelet.prepare(ctx, p); err != nil {
		return err
	}
	p.prepare = time.Since(began)
	p.address = p.agent.node.Row(p.device).Config.Joined.Addresses[0].Addr()
	p.sandbox = p.agent.node.Host.StartSandbox(p.claim.Status.ReservedFor[0].Name, p.claim.Name)
	return p.agent.exec.AttachFor(ctx, p.sandbox, executor.Caller{})
}

// stop detaches the device and unprepares the claim.
func (p *pod) stop() error {
	ctx := p.agent.node.T.Context()
	p.agent.node.Host.StopSandbox(p.sandbox.ID)
	if err := p.agent.exec.Detach(ctx, p.sandbox); err != nil {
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
