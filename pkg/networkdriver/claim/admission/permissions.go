// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	resourceclient "k8s.io/client-go/kubernetes/typed/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimparams"
	"github.com/cilium/networkdriver/pkg/k8s/claims/classchange"
	apiclient "github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Networks looks up the networks that claims name.
type Networks interface {
	// Resolve returns the network for each query, or an error if one of them cannot be joined.
	Resolve(ctx context.Context, queries []ipam.Query) ([]*types.Network, error)
	// CheckVLANs returns an error if a device would get the VLAN of a network that the namespace may not join.
	CheckVLANs(ctx context.Context, namespace string, queries []ipam.VLANQuery) error
}

// Pools knows the configured pools.
type Pools interface {
	// Of returns the pool in which the device is published, or "". rows are the device's prepared states.
	Of(device *tables.DRADevice, rows iter.Seq[*tables.DRAAllocation]) string
	// ClaimParameters returns the pool's claims field, and false if the pool is not configured.
	ClaimParameters(pool string) (string, bool)
	// AllocateOnly reports whether the driver leaves the pool's devices unchanged for a CNI plugin to attach.
	AllocateOnly(pool string) bool
}

// Classes reads device classes.
type Classes interface {
	GetClass(ctx context.Context, name string) (*resourceapi.DeviceClass, error)
}

// NewClasses returns a reader that uses the API server.
func NewClasses(classes resourceclient.DeviceClassesGetter) Classes { return classReader{classes} }

type classReader struct {
	classes resourceclient.DeviceClassesGetter
}

func (r classReader) GetClass(ctx context.Context, name string) (*resourceapi.DeviceClass, error) {
	class, err := r.classes.DeviceClasses().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("get device class %s: %w", name, err)
	}
	return class, nil
}

// mayAsk returns an error if the pool does not allow the parameters that the claim itself sets. Parameters from the
// DeviceClass are always allowed. onNetwork is true if the claim or its class names a network.
func mayAsk(pools Pools, pool string, byClaim types.DeviceConfig, onNetwork bool) error {
	if byClaim.IsZero() {
		return nil
	}
	reserved := claimparams.Reserved(byClaim.WithAllAddresses(), onNetwork)
	if i := slices.IndexFunc(reserved, func(p claimparams.Parameter) bool { return p.ClassOnly }); i >= 0 {
		return problem.Errorf("%s: only a device class may set it", reserved[i].Name).Fix("request a class that has it")
	}
	userspace := slices.IndexFunc(reserved, func(p claimparams.Parameter) bool { return p.Userspace })
	switch rule, configured := pools.ClaimParameters(pool); {
	case !configured:
		return fmt.Errorf("pool %s is not configured on this node any more, so claims may not set parameters for its devices", pool)
	case rule == v2alpha1.ClaimsAny, rule == v2alpha1.ClaimsNetworkOnly && len(reserved) == 0:
		return nil
	case rule != v2alpha1.ClaimsNetworkOnly:
		return fmt.Errorf("claims may not have parameters for devices of pool %s (its claims field is %s): only their device class may set them",
			pool, rule)
	case userspace >= 0:
		return problem.Errorf(
			"%s: claims may not request userspace access to devices of pool %s (its claims field is %s)",
			reserved[userspace].Name, pool, rule).
			Fix("leave driver, rdma and vhost to the device class; a claim may set only network, addresses and " +
				"podIfName")
	default:
		return problem.Errorf("%s: claims may not choose the %s of devices of pool %s (its claims field is %s)",
			reserved[0].Name, cmp.Or(reserved[0].Chooses, "interface settings"), pool, rule).
			Fix("name a network; a claim may set only network, addresses and podIfName")
	}
}

// checkUntagged refuses a device from a pool for networks if the request names no network. On an untagged device, a pod
// can set any VLAN tag and so join any network. A DeviceClass can allow this explicitly.
func checkUntagged(pools Pools, w *wanted) error {
	switch rule, _ := pools.ClaimParameters(w.pool); {
	case rule != v2alpha1.ClaimsNetworkOnly || w.manager == types.DeviceManagerTypeDummy:
		return nil
	case w.config.AllocateOnly:
		return problem.Errorf("request %q: pool %s cannot restrict claims to networks (its claims field is %s), since "+
			"in the mode AllocateOnly a CNI plugin chooses the VLAN", w.request, w.pool, rule).
			Fix("change the pool's mode or its claims field")
	case w.config.Network == "" && w.config.Vlan == nil && !w.config.KeepAddresses:
		return problem.Refusal(problem.Errorf("request %q: parameters: network: is needed for devices of pool %s (its claims field is "+
			"%s), which would reach every VLAN without one", w.request, w.pool, rule).
			Fix("name a network, or a device class that has network, vlan or keepAddresses"))
	}
	return nil
}

// claimChoosesPlugin reports whether a claim in a restricted pool sets cni.plugin, and its class does not. The plugins'
// sysctls accept router advertisements, which only the administrator may allow in such a pool.
func claimChoosesPlugin(pools Pools, w *wanted) bool {
	rule, _ := pools.ClaimParameters(w.pool)
	return rule != v2alpha1.ClaimsAny && w.config.Driver == "" && w.asked.ByClaim.CNISettings().Plugin != "" &&
		!slices.ContainsFunc(w.asked.FromClass, func(raw []byte) bool {
			class, err := types.ParseDeviceConfig(raw)
			return err == nil && class.CNISettings().Plugin != ""
		})
}

// checkRDMA refuses a NIC's RDMA device in the kernel's shared mode, unless the administrator has accepted what package
// rdmafiles describes.
func (c *Checker) checkRDMA(w *wanted, d rdma.IBDevice) error {
	if !w.config.RDMA || !device.NeedsExclusiveRDMA(d, c.poolFor(w), c.SharedRDMA) {
		return nil
	}
	switch mode, err := c.RDMAMode(); {
	case err != nil:
		return fmt.Errorf("request %q: rdma: read the node's mode: %w", w.request, err)
	case mode != rdma.ModeExclusive:
		return fmt.Errorf("request %q: rdma: %w", w.request, device.SharedModeError(w.pool))
	}
	return nil
}

// checkSharedRDMA refuses the RDMA device of a parent NIC if it is visible only in the host's network namespace. The
// administrator has accepted the risks of sharing it by setting parents[].rdma.
func (c *Checker) checkSharedRDMA(w *wanted, parent device.Info) error {
	if !w.config.RDMA || !parent.IsShared() || parent.RDMAName == "" {
		return nil
	}
	switch mode, err := c.RDMAMode(); {
	case err != nil:
		return fmt.Errorf("request %q: rdma: read the node's mode: %w", w.request, err)
	case mode == rdma.ModeExclusive:
		return problem.Errorf("request %q: rdma: pods cannot share %s, because the node's RDMA devices are exclusive "+
			"to one network namespace", w.request, parent.RDMAName).
			Fix("request a VF, or boot the node with the option netns_mode=1 of ib_core")
	}
	return nil
}

// permission checks the parameters of claims against the pools' rules. It reads each DeviceClass once.
type permission struct {
	pools   Pools
	classes Classes
	driver  string
	read    map[string]*resourceapi.DeviceClass
}

func newPermission(pools Pools, classes Classes, driver string) *permission {
	return &permission{pools, classes, driver, map[string]*resourceapi.DeviceClass{}}
}

// check returns an error if the pool does not allow the parameters. If the pool restricts claims, the class parameters
// in the allocation must match the DeviceClass, as far as package classchange requires.
func (p *permission) check(ctx context.Context, pool string, asked Asked) error {
	byClaim := asked.ByClaim.BeyondCNIOf(asked.byClass())
	err := mayAsk(p.pools, pool, byClaim, asked.Network != "")
	if err == nil {
		err = checkClassNetwork(asked)
	}
	if err != nil {
		return problem.InvalidClaim.Wrap(fmt.Errorf("parameters: %w", err))
	}
	rule, _ := p.pools.ClaimParameters(pool)
	if classchange.Refused(rule, p.driver, asked.FromClass, nil) == nil {
		return nil // The parameters need no class to vouch for them.
	}
	class, err := p.class(ctx, asked.Class)
	if err != nil {
		return err
	}
	if raw := classchange.Refused(rule, p.driver, asked.FromClass, class); raw != nil {
		return problem.Errorf("parameters from the device class: %.64q is in the claim's allocation, and device "+
			"class %s does not have it: the class was changed since, or the scheduler did not write the "+
			"allocation", raw, asked.Class).
			Fix("delete the pods that use the claim, so that it is allocated again")
	}
	return nil
}

func (p *permission) class(ctx context.Context, name string) (*resourceapi.DeviceClass, error) {
	if p.read[name] == nil {
		class, err := p.classes.GetClass(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("parameters from the device class: %w", apiclient.Unanswered(err))
		}
		p.read[name] = class
	}
	return p.read[name], nil
}

// resolveNetworks adds the settings of the named networks to the devices' configurations. A prepared device keeps the
// settings that it was prepared with, even if the network has changed since.
func (c *Checker) resolveNetworks(ctx context.Context, claim *resourceapi.ResourceClaim, devices []*wanted) error {
	var queries []ipam.Query
	var places []*wanted
	permission := newPermission(c.Pools, c.Classes, c.DriverName)
	for _, w := range devices {
		if w.row != nil && !w.row.State.Releasing() {
			w.config = w.row.Config
			continue
		}
		if err := permission.check(ctx, w.pool, w.asked); err != nil {
			return fmt.Errorf("request %q: %w", w.request, err)
		}
		w.config.AllocateOnly = c.Pools.AllocateOnly(w.pool)
		if w.config.AllocateOnly {
			if err := checkAllocateOnly(claim, w.config); err != nil {
				return permanentError{fmt.Errorf("request %q: %w", w.request, err)}
			}
		}
		if w.config.Network != "" {
			queries = append(queries,
				ipam.Query{Network: w.config.Network, Namespace: claim.Namespace, Pool: w.pool, Parent: c.parentOf(w)})
			places = append(places, w)
		} else if claimChoosesPlugin(c.Pools, w) {
			return problem.Refusal(problem.Errorf(
				"request %q: parameters: cni.plugin: needs a network in pool %s, which restricts claims",
				w.request, w.pool).
				Fix("name a network, or set cni in the device class"))
		}
	}
	if len(queries) == 0 {
		return nil
	}
	found, err := c.Networks.Resolve(ctx, queries)
	if err != nil {
		return err
	}
	for i, network := range found {
		w := places[i]
		w.wish = network.Wish
		network.Wish = nil
		c.Reservations.NoteWish(w.config.Network, w.wish)
		if err := w.addChoice(network); err != nil {
			return w.annotationError(err)
		}
		if err := CheckChosen(c.Pools, w.pool, w.asked.ByClaim, w.config, network); err != nil && w.config.Annotated != nil {
			return w.annotationError(err)
		} else if err != nil {
			return problem.InvalidClaim.Wrap(fmt.Errorf("request %q: parameters: %w", w.request, err))
		}
		network.AllowsChosenMAC = false // A restored configuration must equal this one.
		if w.config.BondMember > 0 {
			w.config.Joined = withoutAddresses(network)
			continue
		}
		if (network.Offer != nil && network.Offer.Reserve) || (network.SLAAC != nil && network.SLAAC.Reuse) {
			network.Reservation = new(w.position)
		}
		if network.Offer != nil {
			rule, _ := c.Pools.ClaimParameters(w.pool)
			network.Offer.AllowSpare = rule == v2alpha1.ClaimsAny
		}
		if network.Interface.AcceptRA == nil && network.SLAAC == nil && claimChoosesPlugin(c.Pools, w) {
			network.Interface.AcceptRA = new(0)
		}
		w.config, err = Join(w.config, network)
		if err != nil {
			return w.joinError(err)
		}
	}
	numberRailDevices(devices)
	return checkBondRails(devices)
}

// checkAllocateOnly returns an error if a CNI plugin could not take a device of the claim as requested. Multus reads a
// pod's claims from the pod's status, which lists the claims that were created from a template. Such claims also belong
// to a single pod, which matters because a device that a plugin has moved into a second pod could not be released for
// the first pod.
func checkAllocateOnly(claim *resourceapi.ResourceClaim, config types.DeviceConfig) error {
	if claim.Annotations[resourceapi.PodResourceClaimAnnotation] == "" {
		return problem.Errorf("the device's pool has the mode AllocateOnly, and Multus finds devices only of claims " +
			"that are made for a pod from a template").
			Fix("use resourceClaimTemplateName in the pod")
	}
	if err := config.CheckAllocateOnly(); err != nil {
		return fmt.Errorf("parameters: %w", err)
	}
	return nil
}

// CheckPermission returns an error if a claim may not ask for these parameters of a device in the pool.
func CheckPermission(ctx context.Context, pools Pools, classes Classes, driver, pool string, asked Asked) error {
	return newPermission(pools, classes, driver).check(ctx, pool, asked)
}
