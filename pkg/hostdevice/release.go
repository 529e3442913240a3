// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"context"
	"errors"
	"fmt"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/linkconfig"
)

// maxRefusals is how many times a release is tried when the NIC is on the host but cannot be restored, for example
// because another link has its name. After that, the NIC is left as it is, so that the pod can terminate.
const maxRefusals = 3

// release returns an attachment's NIC to the host, restores it and deletes the record. It is idempotent and resumes an
// interrupted release. The caller holds the NIC's lock.
func (c *call) release(ctx context.Context, host *nic.Place, r *record) error {
	if r.BootID != c.boot {
		c.log.Info("The attachment predates a reboot, which has returned the NIC to the host", "nic", r.NIC.String())
		return c.forget(r)
	}
	if err := c.rebindDriver(ctx, host, r); err != nil {
		return err
	}
	link, err := c.fetch(ctx, host, r)
	if err != nil {
		return err
	}
	if link == nil {
		return c.forget(r)
	}
	index := link.Attrs().Index
	_, problem := host.Restore(link, r.State.State)
	// Read the link again, so that success depends on what the kernel reports and not on what was requested.
	link, err = host.ByIndex(index)
	if err == nil && link != nil {
		untuned, restoreErr := c.linkConfigs(host).Restore(ctx, link, r.config(), r.Settings)
		if untuned != nil {
			c.log.Warn("The NIC returns without its original tuning", "nic", r.NIC.String(), "error", untuned)
		}
		problem = errors.Join(problem, restoreErr)
	}
	if err != nil {
		return err
	}
	if link == nil {
		return fmt.Errorf("NIC %s disappeared from the host after it was restored", r.NIC)
	}
	name := link.Attrs().Name
	if name != r.State.Name {
		problem = errors.Join(problem, fmt.Errorf("another link is called %s", r.State.Name))
	}
	if problem != nil {
		r.Refusals++
		if r.Refusals < maxRefusals {
			return errors.Join(errorf(types.ErrTryAgainLater,
				"NIC %s is on the host as %s, but is not fully restored: %w", r.NIC, name, problem),
				c.store.save(r))
		}
		c.log.Warn("Giving up on restoring the NIC; it stays on the host in its current state", "nic", r.NIC.String(),
			"interface", name, "error", problem)
	}
	c.log.Info("The NIC is back on the host", "nic", r.NIC.String())
	return c.forget(r)
}

func (c *call) linkConfigs(host *nic.Place) linkconfig.Host {
	return linkconfig.Host{Place: host, Log: c.log, Sysctls: netSysctls, Owners: c.owners}
}

// fetch moves an attachment's NIC to the host and returns its link there, or nil if the link no longer exists.
func (c *call) fetch(ctx context.Context, host *nic.Place, r *record) (netlink.Link, error) {
	// The recorded path and the runtime's path may refer to other namespaces by now. Fetch takes only this NIC from
	// them.
	link, err := host.Fetch(ctx, nic.Search{
		ID: r.NIC, Want: r.State.State, Named: []string{r.NetNS, c.args.Netns}, Accept: r.accepts,
		Left: nic.Spot{NS: r.NetNSID, Index: r.PodIndex},
	})
	switch {
	case errors.Is(err, nic.ErrUnreachable):
		return nil, errorf(types.ErrTryAgainLater, "return NIC %s, which was last moved to %s, to the host: %w",
			r.NIC, r.NetNS, err)
	case err != nil:
		return nil, fmt.Errorf("return NIC %s to the host: %w", r.NIC, err)
	}
	return link, nil
}

// accepts reports whether a matching link may be taken from a namespace. Outside the recorded namespace, the link must
// have its name on the host as its alias, which is where the sub-plugin stores that name. A link without that alias was
// moved there by somebody else.
func (r *record) accepts(ns netnamespace.ID, link netlink.Link) bool {
	return ns == r.NetNSID || (r.NIC.Matches(link) && link.Attrs().Alias == r.NIC.Name)
}
