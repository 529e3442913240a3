// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// ownDriver is the kernel driver that creates a VF's interface.
	ownDriver = "igbvf"
	// userspaceVF is the VF that the node keeps bound to vfio-pci, whether or not a claim has it.
	userspaceVF = vfCount - 1
	// firstGroup is the lowest number of an IOMMU group.
	firstGroup = 10
	// vfioNode is the VFIO device file that belongs to no IOMMU group.
	vfioNode = "/dev/vfio/vfio"
	// othersDriver is a driver that another program sets in driver_override.
	othersDriver = "pci-stub"
)

// drivers is the kernel's state of a VF's driver binding.
type drivers struct {
	// ofNode is the driver that the node binds whenever the VF is created.
	ofNode string
	// driver is the bound driver, if any. override is driver_override, where empty allows any driver.
	driver, override string
	// bindings counts the driver bindings. An open device file stays valid until the next one.
	bindings int
	// iommuGroup is the number of the VF's IOMMU group, which names its device file. The kernel reuses numbers.
	iommuGroup int
	// crowded is true while another device in the group is in use.
	crowded bool
	// lentMAC is the administrative MAC address that the PF has set for the VF.
	lentMAC string
}

// make resets the state to that of a new VF.
func (d *drivers) make() {
	d.override = d.overrideOfNode()
	d.driver = d.ofNode
	d.lentMAC = ""
	d.bindings++
}

// overrideOfNode returns the driver_override that the node sets if it wants a driver other than the VF's own.
func (d *drivers) overrideOfNode() string {
	if d.ofNode == ownDriver {
		return ""
	}
	return d.ofNode
}

// home reports whether the driver binding is as it was before any claim had the VF.
func (d *drivers) home() bool {
	return d.driver == d.ofNode && d.override == d.overrideOfNode() && d.lentMAC == ""
}

func (d *drivers) describe() string {
	return fmt.Sprintf("driver %q, only %q, group %d, lent %q", d.driver, d.override, d.iommuGroup, d.lentMAC)
}

// group assigns the lowest unused IOMMU group number to the VF.
func (k *kernel) group(v *vf) {
	v.iommuGroup = 0
	for n := firstGroup; v.iommuGroup == 0; n++ {
		if !slices.ContainsFunc(k.vfs, func(o *vf) bool { return o.present && o.iommuGroup == n }) {
			v.iommuGroup = n
		}
	}
}

// bindOwn binds the VF's kernel driver, which creates an interface.
func (v *vf) bindOwn() {
	v.ifName = v.hostName()
	v.driver = ownDriver
	v.netns = ""
	v.addresses = nil
	v.links++
	v.bindings++
	v.mac = v.permanentMAC()
	if v.lentMAC != "" {
		v.mac = v.lentMAC
	}
}

// node returns the VF that the device file refers to, or nil.
func (k *kernel) node(path string) *vf {
	for _, v := range k.vfs {
		if v.present && v.driver == v2alpha1.DriverVFIO && path == v.node() {
			return v
		}
	}
	return nil
}

func (v *vf) node() string { return fmt.Sprintf("/dev/vfio/%d", v.iommuGroup) }

// rebindable returns an error if the driver cannot be bound to the VF.
func (v *vf) rebindable(driver string) error {
	switch {
	case v.crowded:
		return fmt.Errorf("its IOMMU group %d also contains another device", v.iommuGroup)
	case v.driver != driver && v.override != "":
		return fmt.Errorf("driver_override says %q, which somebody else has set", v.override)
	}
	return nil
}

// opened is a container's open device file for a VF. It is valid while the driver that created it stays bound.
type opened struct {
	vf      *vf
	binding int
}

func (o opened) still() bool {
	return o.vf.present && o.vf.driver == v2alpha1.DriverVFIO && o.vf.bindings == o.binding
}

// open opens the device files for a container.
func (k *kernel) open(nodes []string) (all []opened, err error) {
	for _, path := range nodes {
		if path == vfioNode {
			continue
		}
		v := k.node(path)
		if v == nil {
			return nil, fmt.Errorf("%s: no such file or directory", path)
		}
		all = append(all, opened{v, v.bindings})
	}
	return all, nil
}

// areNodesOf is the gate hook's check: whether the device files belong to the devices in a container's environment.
func (k *kernel) areNodesOf(nodes, env []string) bool {
	var own []string
	for _, variable := range env {
		name, addresses, _ := strings.Cut(variable, "=")
		for _, v := range k.vfs {
			if v.present && strings.HasPrefix(name, "PCIDEVICE_") && slices.Contains(strings.Split(addresses, ","), v.name) {
				own = append(own, v.node())
			}
		}
	}
	return !slices.ContainsFunc(nodes, func(node string) bool { return node != vfioNode && !slices.Contains(own, node) })
}

// users returns the running containers that have the VF open.
func (s *sim) users(v *vf) (users []*container) {
	for _, sb := range s.runtime.sandboxes {
		for _, c := range sb.containers {
			if sb.ready && slices.ContainsFunc(c.opened, func(o opened) bool { return o.vf == v && o.still() }) {
				users = append(users, c)
			}
		}
	}
	return users
}

// lose takes the VF away from the containers that have it open. They exit some time later.
func (s *sim) lose(v *vf) {
	for _, c := range s.users(v) {
		sb := c.sandbox
		s.after("container "+c.name+" of "+sb.pod.name+", which has lost "+v.name+", dies", span{time.Millisecond, 10 * time.Second}, func() {
			if c.sandbox == sb && slices.Contains(sb.containers, c) {
				s.runtime.exit(c)
			}
		})
	}
}

func (d *device) Exposure(types.DeviceConfig) (types.Exposure, error) {
	return types.Exposure{Address: d.Name, Nodes: []string{vfioNode, fmt.Sprintf("/dev/vfio/%d", d.Group)}}, nil
}

// The functions below bind drivers in the same steps as package vfio.

// change finishes the work even if the context ends. The VF's next driver change waits for it.
func (w *simNode) change(ctx context.Context, device string, work func(context.Context) error) error {
	unlock, err := w.drivers.Lock(ctx, device)
	if err != nil {
		return err
	}
	result := make(chan error, 1)
	go func() {
		defer unlock()
		result <- work(context.WithoutCancel(ctx))
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("its driver is still being changed: %w", ctx.Err())
	}
}

// bindAway binds the driver that the claim requests.
func (w *simNode) bindAway(ctx context.Context, d *device, driver string) error {
	v := w.sim.kernel.vf(d.Name)
	bound := false
	err := w.ask(ctx, "read the driver of "+d.Name, nil, func() error {
		switch {
		case !v.present:
			return errors.New("the device is gone")
		case v.driver == driver:
			bound = true
			return nil
		case !d.Original.Rebound:
			return fmt.Errorf("the VF had %s bound to it and now has %q", driver, v.driver)
		case v.crowded:
			return v.rebindable(driver)
		}
		w.away[d.Name] = true
		return nil
	})
	if bound || err != nil {
		return err
	}
	return w.change(ctx, d.Name, func(ctx context.Context) error {
		err := w.ask(ctx, "choose the driver of "+d.Name, nil, func() error {
			if v.override != "" && v.override != driver {
				return fmt.Errorf("driver_override says %q, which somebody else has set", v.override)
			}
			return v.choose(driver)
		})
		if err == nil {
			err = w.unbind(ctx, v)
		}
		if err == nil {
			err = w.bind(ctx, v, driver)
		}
		return err
	})
}

// bindBack binds the device's original driver.
func (w *simNode) bindBack(ctx context.Context, d *device) (*device, error) {
	if d.Original == nil || !d.Original.Rebound {
		return d, nil
	}
	home := *d
	original := *d.Original
	home.Original = &original
	original.Rebound = false
	v := w.sim.kernel.vf(d.Name)
	done := false
	lent := false
	err := w.ask(ctx, "read the driver of "+d.Name, nil, func() error {
		lent = v.lentMAC != "" && !w.sim.mutant.keepMAC
		done = !v.present || v.driver == d.Driver && v.override == "" && !lent
		if !done {
			w.away[d.Name] = true
		}
		return nil
	})
	if done || err != nil {
		return &home, err
	}
	err = w.change(ctx, d.Name, func(ctx context.Context) error {
		err := w.ask(ctx, "clear driver_override of "+d.Name, nil, func() error {
			if v.override != v2alpha1.DriverVFIO {
				return nil
			}
			return v.choose("")
		})
		if err == nil {
			err = w.unbind(ctx, v)
		}
		return err
	})
	if err == nil && lent {
		err = w.ask(ctx, "clear the address of "+d.Name, nil, func() error {
			v.lentMAC = ""
			return nil
		})
	}
	if err == nil {
		err = w.change(ctx, d.Name, func(ctx context.Context) error { return w.bind(ctx, v, d.Driver) })
	}
	if err == nil {
		err = w.ask(ctx, "await the interface of "+d.Name, nil, func() error {
			if !v.hasLink() {
				return errors.New("the driver has created no interface")
			}
			return nil
		})
	}
	if err != nil {
		return nil, fmt.Errorf("bind the driver %s back: %w", d.Driver, err)
	}
	return &home, nil
}

func (w *simNode) unbind(ctx context.Context, v *vf) error {
	w.awaitCard(ctx, v, "unbind", w.sim.card().BindTime)
	return w.ask(ctx, "unbind "+v.name, nil, func() error {
		for _, c := range w.sim.users(v) {
			w.sim.fail("%s is taken from container %s of pod %s, which runs", v, c.name, c.sandbox.pod.name)
		}
		if ns := w.sim.kernel.namespaces[v.netns]; v.hasLink() && ns != nil {
			w.sim.fail("the driver of %s is unbound, which is in pod %s", v, ns.pod.name)
		}
		v.driver = ""
		v.bindings++
		return nil
	})
}

func (w *simNode) bind(ctx context.Context, v *vf, driver string) error {
	w.awaitCard(ctx, v, "reset and bind", w.sim.card().ResetTime+w.sim.card().BindTime)
	return w.ask(ctx, "bind "+driver+" to "+v.name, nil, func() error {
		switch {
		case !v.present:
			return errors.New("the device is gone")
		case v.driver == driver:
			return nil
		case v.driver != "" || v.override != "" && v.override != driver:
			return fmt.Errorf("bind the driver %s: the driver rejects the device", driver)
		case driver == ownDriver:
			v.bindOwn()
		default:
			v.driver = driver
			v.bindings++
		}
		return nil
	})
}

// choose sets or clears driver_override.
func (v *vf) choose(driver string) error {
	if !v.present {
		return errors.New("the device is gone")
	}
	v.override = driver
	return nil
}

// checkOpened checks that a pod with a VF's device file has a claim for the VF, and that no other pod has the VF. The
// VF must be in the claim's VLAN, or the agent must restore that VLAN.
func (s *sim) checkOpened() {
	for _, v := range s.kernel.vfs {
		var pods []string
		for _, ctr := range s.users(v) {
			p := ctr.sandbox.pod
			c := s.claimIn(p, v.name)
			switch {
			case c == nil:
				s.fail("container %s of pod %s has %s, to which the pod has no claim", ctr.name, p.name, v)
			case !slices.Contains(ctr.claims, c):
				s.fail("container %s of pod %s has %s, and does not list claim %s", ctr.name, p.name, v, c.name)
			case v.vlan != c.vlan && s.unrepaired(v):
				s.fail("container %s of pod %s has %s in another VLAN than %d of claim %s, and it is not repaired", ctr.name, p.name, v, c.vlan, c.name)
			}
			pods = append(pods, p.name)
		}
		slices.Sort(pods)
		if len(slices.Compact(pods)) > 1 {
			s.fail("%s is in several pods: %s", v, strings.Join(pods, ", "))
		}
	}
}

// has reports whether the container has the VF in the form that its claim requests.
func (s *sim) has(ctr *container, c *claim, v *vf) bool {
	if c.driver == "" {
		return v.hasLink() && (v.netns == ctr.sandbox.netns || v.netns == ctr.sandbox.netns+"-own")
	}
	return v.vlan == c.vlan && slices.ContainsFunc(ctr.opened, func(o opened) bool { return o.vf == v && o.still() })
}

// needs counts devices by what they can be used for.
type needs struct {
	// links counts the devices that need an interface, and programs those that need vfio-pci.
	links, programs int
	// kinds lists the kind of each device that is neither a VF nor the virtual link.
	kinds []string
}

func (n *needs) add(c *claim, more int) {
	switch {
	case c.kind != "" && more < 0:
		n.kinds = withoutOne(n.kinds, c.kind)
	case c.kind != "":
		n.kinds = append(n.kinds, slices.Repeat([]string{c.kind}, more)...)
	case c.driver == "":
		n.links += more
	default:
		n.programs += more
	}
}

// met reports whether there are enough devices.
func (n needs) met(k *kernel, free []string) bool {
	virtual := 0
	userspace := 0
	both := 0
	for _, name := range free {
		switch v := k.vf(name); {
		case name == publishedPF:
			both++
		case name == sharedNIC || v.kind != "":
			n.kinds = withoutOne(n.kinds, name)
		case v.virtual:
			virtual++
		case v.ofNode != ownDriver:
			userspace++
		default:
			both++
		}
	}
	return len(n.kinds) == 0 && max(0, n.links-virtual)+max(0, n.programs-userspace) <= both
}

// suits reports whether the claim's selector matches the device.
func (c *claim) suits(k *kernel, device string) bool {
	if device == publishedPF {
		return c.kind == ""
	}
	v := k.vf(device)
	if c.kind != "" || device == sharedNIC || v.kind != "" {
		return c.kind == device
	}
	if c.driver == "" {
		return v.ofNode == ownDriver
	}
	return !v.virtual
}
