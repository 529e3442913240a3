// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Options say how far [Cluster.Create] goes.
type Options struct {
	// DryRun makes the API server check the network without storing it.
	DryRun bool
	// Wait limits the wait for the nodes. If it is 0, Create does not wait.
	Wait time.Duration
}

// plan is a network with what the command has learned about its nodes.
type plan struct {
	*network
	wish *v2alpha1.Wish
	port poolfilter.Port
	// nodes are the names of the selected nodes.
	nodes    []string
	driver   string
	warnings []string
	// refusesNetRaw is true if a node refuses the pods that have that capability.
	refusesNetRaw bool
	// hasNewHardware is true once a node reports VFs or a physical NIC for the network.
	hasNewHardware bool
}

func newPlan(r Request) (*plan, error) {
	n, err := r.network()
	if err != nil {
		return nil, err
	}
	p := &plan{network: n, wish: n.Spec.Wish(), driver: r.Driver}
	p.port = wishes.PortOf(p.wish)
	p.refusesNetRaw = p.port == poolfilter.Port{Manager: devicekind.IPvlan, NIC: v2alpha1.DefaultParent}
	for i, text := range r.Subnets {
		if cidr, _ := netip.ParsePrefix(text); cidr != cidr.Masked() {
			p.warnf("%s means the whole subnet %s.", text, n.Spec.Subnets[i].CIDR)
		}
	}
	return p, nil
}

func (p *plan) warnf(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

// Manifest returns the network without reading a cluster. It prints warnings to progress.
func Manifest(r Request, progress io.Writer) (*unstructured.Unstructured, error) {
	p, err := newPlan(r)
	if err != nil {
		return nil, err
	}
	if p.refusesNetRaw {
		p.warnf("Pods must drop the capability NET_RAW, because on the node's own NIC they could pose as the node.")
	}
	if r.Driver != "" {
		p.warnf("--driver changes nothing here: the network gets the driverName of its nodes' configs.")
	}
	warn(progress, append(p.warnings, protectHosts(p.network, nil)...))
	return manifest(p.network)
}

// Create creates a network, or keeps one that has the same settings. It deletes a new network again if that works on no
// node. It returns the network as the API server has it, or after a dry run as a manifest.
func (c *Cluster) Create(ctx context.Context, r Request, o Options) (*unstructured.Unstructured, error) {
	p, err := newPlan(r)
	if err != nil {
		return nil, err
	}
	s := c.newState(ctx)
	existing, err := c.get(ctx, networkKind, "", r.Name)
	if err == nil && existing != nil {
		err = p.adopt(existing, r)
	}
	if err == nil {
		err = c.check(ctx, s, p, existing == nil)
	}
	if err != nil {
		return nil, err
	}
	object, err := manifest(blueprint.Network(p.Name, p.Spec))
	if err != nil {
		return nil, err
	}
	warn(c.progress, p.warnings)
	stored := existing
	verb := "Kept"
	if existing == nil {
		verb = "Created"
		// An interruption must not hide that the network exists.
		stored, err = c.write(context.WithoutCancel(ctx), object, o.DryRun)
	}
	if err != nil || o.DryRun {
		return object, err
	}
	c.report("%s %s.", verb, describe(stored))
	if o.Wait > 0 {
		err = c.wait(ctx, p, o.Wait)
	}
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		err = errors.New("the command was interrupted")
	}
	if err != nil && existing == nil {
		err = c.undo(ctx, stored, err)
	}
	if err != nil {
		return nil, err
	}
	c.advise(ctx, p)
	return stored, nil
}

// adopt continues with an existing network, which keeps the edits that no flag can make.
func (p *plan) adopt(object *unstructured.Unstructured, r Request) error {
	existing, err := decode(object)
	if err != nil {
		return err
	}
	if existing.Spec.Device == nil {
		return fmt.Errorf(`%s exists, and names no device; choose another name, or change it with "kubectl ndev set"`,
			describe(object))
	}
	have, want := fixedFlagsOf(existing), fixedFlagsOf(p.network)
	for _, flag := range []string{"pool", "vfs"} { // An earlier run may have copied them.
		want[flag] = cmp.Or(want[flag], have[flag])
	}
	if _, resizes := have["resize"]; resizes { // The manual changes the number of VFs with an edit that sets it.
		want["resize"] = ""
	}
	has, wants := describeSettings(have, &existing.Spec), describeSettings(want, &p.Spec)
	if allows := existing.Spec.AllowChosenMAC; ptr.Deref(r.AllowMAC, allows) != allows {
		has += fmt.Sprint(" --allow-mac=", allows)
	}
	if allows := existing.Spec.AllowInfrastructure; ptr.Deref(r.AllowInfrastructure, allows) != allows {
		has += fmt.Sprint(" --allow-infrastructure=", allows)
	}
	if has != wants {
		return errOtherSettings(p.Name, has, wants)
	}
	p.network = existing
	p.wish = existing.Spec.Wish()
	return nil
}

// undo deletes a new network after a failure, even if the user has interrupted the command.
func (c *Cluster) undo(ctx context.Context, object *unstructured.Unstructured, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if err := c.Delete(ctx, object.GetName(), DeleteOptions{IgnoreNotFound: true}); err != nil {
		return fmt.Errorf("%w; undo the changes with \"kubectl ndev delete %s\", which has failed: %w",
			cause, object.GetName(), err)
	}
	return fmt.Errorf("%w; the changes were undone", cause)
}

// advise says what the user may not expect, and what to add to a pod.
func (c *Cluster) advise(ctx context.Context, p *plan) {
	if !p.Spec.HasAddresses() {
		c.report("The network gives pods no IP address, because it has none of --dhcp, --slaac and --subnet.")
	}
	if p.port.Manager == devicekind.IPvlan {
		c.report("If a cloud or a hypervisor filters IP addresses, each node's port must allow the pods' range.")
	}
	var drop string
	if p.refusesNetRaw {
		drop = advice.DropNetRawLines
		c.report("Pods must drop the capability NET_RAW, unless the network or its pool has podCapabilities: NetRaw.")
		if p.port.Manager == devicekind.IPvlan {
			c.report("  On the node's own NIC, a pod with NET_RAW can pose as its node.")
		}
	}
	if i := slices.IndexFunc(p.Spec.Subnets, func(s v2alpha1.NetworkSubnet) bool { return len(s.StaticRanges) > 0 }); i >= 0 {
		r := p.Spec.Subnets[i].StaticRanges[0]
		c.report("A pod chooses an address of %s-%s with the annotation %s.", r.From, r.To, podaddress.AddressKey(p.Name))
	}
	where := "any namespace"
	flags := fixedFlagsOf(p.network)
	if names, all := namespacesOf(&p.Spec); !all {
		where = "the namespace " + strings.Join(names, " or ")
	}
	device := "the interface " + cmp.Or(flags["interface"], p.Name)
	if _, isSet := flags["dpdk"]; isSet {
		device = "a device for DPDK"
	}
	// An API server without the feature DRAExtendedResource drops the field. A template works everywhere.
	lines := advice.TemplateLines(p.Name)
	class, err := c.read.Kube.ResourceV1().DeviceClasses().Get(ctx, blueprint.ClassName(p.Name), metav1.GetOptions{})
	if err == nil && class.Spec.ExtendedResourceName != nil {
		lines = advice.LimitLines(blueprint.ResourceName(p.Name))
	}
	fmt.Fprintf(c.progress, "\nA pod in %s gets %s %s%s", where, device, lines, drop)
}
