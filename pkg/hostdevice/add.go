// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/containernetworking/cni/pkg/types"
	"github.com/containernetworking/cni/pkg/version"

	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// add moves the NIC into the container. On failure, the NIC is back on the host, or the error reports where it is.
func (c *call) add(ctx context.Context) (types.Result, error) {
	started := time.Now()
	host, err := c.openHost()
	if err != nil {
		return nil, err
	}
	defer host.Close()
	pod, err := c.openPod(host)
	if err != nil {
		return nil, err
	}
	defer pod.Close()

	selector := selector{host: host, sysfs: c.sysfs}
	chosen, err := c.choose(selector)
	if err != nil {
		found, releaseErr := c.finishRebinds(ctx, host)
		if found {
			chosen, err = c.choose(selector)
		}
		if err != nil {
			return nil, errors.Join(err, releaseErr)
		}
	}
	if chosen.link == nil {
		if err := c.refuseOwned(c.conf.deviceID); err != nil {
			return nil, err
		}
		c.log.Info("The device has no network interface; passing its configuration to the sub-plugin",
			"driver", chosen.driver)
		result, err := c.delegateAdd(ctx, "", nil, nil)
		if err != nil {
			// The sub-plugin has its own list of userspace drivers, which may lack this device's driver.
			return nil, fmt.Errorf("device %s, which is bound to %s and has no network interface: %w",
				c.conf.deviceID, chosen.driver, err)
		}
		return result, nil
	}
	key := host.Identify(chosen.link).Key()
	lock, err := c.store.lock(ctx, key)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	if err := c.releaseStale(ctx, host, host.Identify(chosen.link)); err != nil {
		return nil, err
	}
	// The NIC may have left or returned while this call waited for the lock.
	chosen, err = c.choose(selector)
	if err != nil {
		return nil, err
	}
	link := chosen.link
	if link == nil || host.Identify(link).Key() != key {
		return nil, errorf(types.ErrTryAgainLater,
			"NIC %s was replaced by another NIC while this call waited for its lock", key)
	}
	if !c.conf.allowNodeNetwork {
		if err := refuseNodeNetwork(host, link, c.node); err != nil {
			return nil, err
		}
	}
	if taken, err := pod.ByName(c.args.IfName); err != nil {
		return nil, err
	} else if taken != nil {
		return nil, errorf(types.ErrInvalidEnvironmentVariables, "interface name %s is taken in the container",
			c.args.IfName)
	}

	state, err := readState(host, link)
	if err != nil {
		return nil, err
	}
	settings, err := host.Settings(link)
	if err != nil {
		return nil, err
	}
	// Do not move a NIC that could not be found and restored later.
	id := host.Identify(link)
	if err = state.validate(); err == nil {
		_, err = host.Find(id, nil)
	}
	if err != nil {
		return nil, errorf(types.ErrInvalidNetworkConfig,
			"NIC %q is not moved, because it could not be returned to the host later: %w", link.Attrs().Name, err)
	}
	ipam, routes := c.addressing(state)
	rec := &record{
		Version: recordVersion, Network: c.conf.name, ContainerID: c.args.ContainerID, IfName: c.args.IfName,
		BootID: c.boot, Recorded: nic.SinceBoot(), NetNS: c.args.Netns, NetNSID: pod.NS.ID, State: state,
		Settings: settings,
	}
	rec.NIC = id
	rec.Config, err = c.linkConfigs(host).Read(link)
	if err != nil {
		return nil, errorf(types.ErrIOFailure, "%w", err)
	}
	rec.Rebind, err = c.rebindAfter(host, pod)
	if err != nil {
		return nil, err
	}
	if rec.Rebind != nil {
		if err := c.checkRebindable(host, link, rec); err != nil {
			return nil, errorf(types.ErrInvalidNetworkConfig, "%w", err)
		}
	}
	for _, r := range routes {
		rec.Routes = append(rec.Routes, recordedRoute{From: r.From, Dst: r.Dst, Via: r.NextHop})
	}
	if err := c.own(rec); err != nil {
		return nil, err
	}
	if err := c.store.save(rec); err != nil {
		return nil, errors.Join(errorf(types.ErrIOFailure, "%w", err), c.disown(key))
	}
	if err := c.linkConfigs(host).RemoveHops(link, rec.Config); err != nil {
		c.log.Warn("The host may lose a multipath route when the NIC moves", "nic", rec.NIC.String(), "error", err)
	}
	delegated := time.Now()
	result, err := c.delegateAdd(ctx, state.Name, ipam, lock)
	subPluginTook := time.Since(delegated)
	if err == nil {
		err = c.verify(pod, rec)
	}
	if err == nil {
		err = setSources(pod, c.args.IfName, viaDistantPeers(state.Addresses, routes))
	}
	if err != nil {
		rec.Rebind = nil // no container has used the NIC
		if releaseErr := c.release(ctx, host, rec); releaseErr != nil {
			return nil, fmt.Errorf("%w; undoing it failed too: %w", err, releaseErr)
		}
		return nil, err
	}
	c.log.Info("Moved the NIC into the container", "nic", rec.NIC.String(), "addresses", len(state.Addresses),
		"routes", len(routes), "took", time.Since(started), "subPluginTook", subPluginTook)
	return result, nil
}

// choose finds the NIC. If the NIC is not on the host, the error names the container that has it.
func (c *call) choose(s selector) (choice, error) {
	chosen, err := s.choose(c.conf)
	if err == nil {
		return chosen, nil
	}
	if c.conf.deviceID != "" {
		// The network driver may have moved the NIC into a pod.
		err = errors.Join(err, c.refuseOwned(c.conf.deviceID))
	}
	holder, listErr := c.holder(func(id nic.Identity) bool {
		return (c.conf.deviceID != "" && id.Device == c.conf.deviceID) ||
			(c.conf.device != "" && id.Name == c.conf.device) ||
			(c.conf.hwAddr != nil && id.MAC == c.conf.hwAddr.String())
	})
	if listErr == nil && holder != nil && holder.BootID == c.boot {
		return choice{}, fmt.Errorf("%w; container %s has it as %s", err, holder.ContainerID, holder.IfName)
	}
	return choice{}, err
}

// releaseStale releases leftover attachments of the NIC. The NIC is on the host, so none of those attachments is in
// use. Afterwards the NIC has its original state, and not a state that an interrupted call left behind. The caller
// holds the NIC's lock.
func (c *call) releaseStale(ctx context.Context, host *nic.Place, id nic.Identity) error {
	records, _, err := c.store.list()
	if err != nil {
		return err
	}
	for _, r := range records {
		same := r.NIC.Key() == id.Key()
		own := r.attachment() == c.attachment() && r.BootID == c.boot
		if !same && !own {
			continue
		}
		link, err := host.Find(r.NIC, nil)
		if err != nil {
			return err
		}
		switch {
		case same && link != nil:
			c.log.Info("Releasing a leftover attachment of the NIC first", "nic", id.String(),
				"oldContainerID", r.ContainerID, "oldInterface", r.IfName)
			if err := c.release(ctx, host, r); err != nil {
				return err
			}
		case own:
			return errorf(types.ErrInvalidEnvironmentVariables, "container %s has NIC %s as %s already",
				r.ContainerID, r.NIC, r.IfName)
		}
	}
	return nil
}

// addressing returns the IPAM configuration and the policy routes for the NIC in the container. A nil IPAM
// configuration leaves the network configuration unchanged.
func (c *call) addressing(state hostState) (*ipamConfig, []policyroute.Route) {
	if c.conf.alone != "" {
		c.log.Warn("No policy routes: set both nexthopNetAddrOffset and routeDstPrefixLen", "given", c.conf.alone,
			"needed", []string{fieldOffset, fieldPrefixLen})
	}
	if c.conf.ipamType != "" {
		if c.conf.routes != nil {
			c.log.Warn("No policy routes: the configuration names an IPAM plugin of its own, which provides the routes",
				"ipam", c.conf.ipamType)
		}
		return nil, nil
	}
	var kept []nic.Address
	for _, a := range state.Addresses {
		if a.ForPod() {
			kept = append(kept, a)
		}
	}
	var routes []policyroute.Route
	if c.conf.routes != nil {
		var skips []policyroute.Skip
		routes, skips = policyroute.Derive(*c.conf.routes, nic.ForRoutes(kept))
		for _, s := range skips {
			c.log.Warn("Cannot derive a policy route for an address", "address", s.Address.String(), "reason", s.Reason)
		}
		if len(routes)+len(skips) == 0 {
			c.log.Warn("No policy routes: the NIC has no IPv4 address", "nic", state.Name)
		}
		for _, r := range routes {
			c.log.Debug("Policy route", "from", r.From, "route", r.String())
		}
	}
	if c.conf.useInterfaceNetwork {
		kept = nil // the sub-plugin copies the addresses itself
	}
	return staticConfig(kept, routes), routes
}

// delegateAdd calls the sub-plugin, which inherits the lock.
func (c *call) delegateAdd(ctx context.Context, device string, ipam *ipamConfig, lock *os.File) (types.Result, error) {
	conf, err := c.conf.forSubPlugin(device, ipam)
	if err != nil {
		return nil, err
	}
	c.log.Debug("Calling the sub-plugin", "plugin", subPlugin, "configuration", string(conf))
	out, err := c.exec(lock).run(ctx, "ADD", subPlugin, conf)
	if err != nil {
		return nil, err
	}
	result, err := version.NewResult(c.conf.cniVersion, out)
	if err != nil {
		return nil, errorf(types.ErrDecodingFailure, "result of %s: %w", subPlugin, err)
	}
	return result, nil
}

// verify checks that the NIC is in the container under the requested name. For a virtual NIC, it also records the NIC's
// interface index in the container.
func (c *call) verify(pod *nic.Place, rec *record) error {
	link, err := pod.ByName(c.args.IfName)
	if err != nil {
		return err
	}
	if link == nil || !rec.NIC.Matches(link) {
		return fmt.Errorf("sub-plugin %s reported that it moved NIC %s, but the container does not have that NIC as %s",
			subPlugin, rec.NIC, c.args.IfName)
	}
	if rec.NIC.Physical() {
		return nil // a hardware NIC is identified by its device
	}
	rec.PodIndex = link.Attrs().Index
	if err := c.store.save(rec); err != nil {
		return errorf(types.ErrIOFailure, "%w", err)
	}
	return nil
}
