// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// hasDevicesTimeout limits the search for pods with devices when there is no node config. New configs wait during that
// search.
const hasDevicesTimeout = 30 * time.Second

// apply applies the newest node config if it is valid.
func (c *Controller) apply(ctx context.Context) {
	c.invalid = nil
	c.restart = nil
	if c.config == nil {
		c.Logger.Info("There is no node config: no devices are published, and running pods keep their devices")
		c.active = nil
		if c.session == nil {
			c.forgetLast()
			c.serveExisting(ctx, v2alpha1.DefaultDriverName)
		} else {
			c.configureSession(nil, false)
		}
		c.applied.Set(&applied{})
		return
	}
	log := c.Logger.With("nodeConfig", c.config.Name, "generation", c.config.Generation)
	active, err := c.newMerger(c.config)
	if err != nil {
		log.Error("Node config is invalid, the previous config stays applied", "error", err)
		c.invalid = &nodestatus.Problem{Reason: nodestatus.ReasonInvalidConfig, Message: err.Error()}
		if c.session == nil {
			c.serveExisting(ctx, c.config.Spec.DriverName)
		}
		return
	}
	spec := active.merged.Spec
	if c.session == nil {
		c.startSession(spec, active.merged)
	} else {
		c.configure(ctx, active)
	}
	if s := c.session; !s.registersAs(spec) {
		message := fmt.Sprintf("driverName and draRegistration settings are read when the agent starts: it is registered as %s, restart it to change them", s.Driver.Spec.DriverName)
		log.Warn("A change in the node config needs a restart of the agent", "reason", message)
		c.restart = &nodestatus.Problem{Reason: nodestatus.ReasonRestartRequired, Message: message}
	}
	c.active = active
	c.applied.Set(&applied{c.config})
	log.Info("Node config is applied", "pools", len(spec.Pools))
}

// startFromSavedConfig starts a session from the last applied node config, if there is one, so that pods with devices
// do not wait for the API server. The config that the API server returns later is applied as a change.
func (c *Controller) startFromSavedConfig(cause string) {
	if c.session != nil {
		return
	}
	last, err := c.NewJournal().LastConfig()
	if err != nil || last == nil {
		if err != nil {
			c.Logger.Error("The API server does not answer, and the saved node config cannot be read; the driver waits", "error", err)
		}
		return
	}
	log := c.Logger.With("nodeConfig", last.Config.Name, "generation", last.Config.Generation)
	active, err := c.newMerger(last.Config)
	if err != nil {
		log.Error("The API server does not answer, and the saved node config is invalid for this version; the driver waits", "error", err)
		return
	}
	c.last = &nodestatus.Problem{Reason: nodestatus.ReasonLastConfig, Message: fmt.Sprintf("running from the last node config, of generation %d: %s",
		last.Config.Generation, cause)}
	log.Warn("Running from the last node config", "reason", c.last.Message)
	c.NodeMetrics.LastConfig.Set(1)
	c.Node.Assume(last.Addresses)
	c.Cluster.Assume(last.ClusterRanges)
	c.config = last.Config
	c.active = active
	c.startSession(active.merged.Spec, active.merged)
}

// forgetLast removes the saved node config, so that an agent that starts while the API server is unreachable does not
// use a deleted config.
func (c *Controller) forgetLast() {
	if err := c.NewJournal().SaveConfig(nil, nil, nil); err != nil {
		c.Logger.Error("Cannot remove the saved node config; an agent that starts while the API server is unreachable would use the deleted config", "error", err)
	}
}

// startSession starts the driver under the name in spec, with the pools and device managers of config. A nil config has
// none.
func (c *Controller) startSession(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec, config *wishes.Merged) {
	c.removeStaleSocket(spec.DriverName)
	c.session = c.NewSession(spec, c.last != nil)
	c.configureSession(config, false)
	c.Phases.Complete(phase.Started)
}

// serveExisting starts a session that publishes nothing if pods on this node have devices from before the agent
// started. Even without a valid config, the agent must attach those devices to new sandboxes and release them.
//
// The driver's name is never taken from the pods' claims. Whoever may write a claim's status could have the agent
// register with kubelet in the place of another driver.
func (c *Controller) serveExisting(ctx context.Context, driverName string) {
	spec := &v2alpha1.CiliumNetworkDriverNodeConfigSpec{DriverName: driverName}
	spec.Default()
	if spec.Validate() != nil {
		return // the driver name itself is invalid
	}
	held, err := c.hasDevices(ctx, spec.DriverName)
	switch {
	case ctx.Err() != nil || err == nil && !held:
		return
	case err != nil:
		c.Logger.Warn("Cannot find out whether pods of this node have devices, and there is no valid node config; assuming that they do",
			"driver", spec.DriverName, "error", err)
	default:
		c.Logger.Warn("Pods of this node have allocated devices, and there is no valid node config: the agent manages their devices and publishes none",
			"driver", spec.DriverName)
	}
	c.startSession(spec, nil)
}

// hasDevices reports whether there are devices to manage, either in the journal or allocated to pods on this node.
func (c *Controller) hasDevices(ctx context.Context, driverName string) (bool, error) {
	records := c.NewJournal()
	if err := records.Open(); err != nil {
		return false, err
	}
	if slices.ContainsFunc(records.Entries(), func(e *journal.Entry) bool { return e.Driver == driverName }) {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, hasDevicesTimeout)
	defer cancel()
	pods, err := c.Node.ListPods(ctx)
	if err != nil {
		return false, err
	}
	claims := claimstatus.NewClaimClient(c.Clientset.ResourceV1())
	return allocation.HasAllocatedClaims(ctx, c.Logger, claims, driverName, c.NodeName, pods)
}

// registersAs reports whether spec has the driver name and registration settings that the session started with.
func (s *Session) registersAs(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec) bool {
	return spec.DriverName == s.Driver.Spec.DriverName &&
		spec.DraRegistrationRetryInterval == s.Driver.Spec.DraRegistrationRetryInterval &&
		spec.DraRegistrationTimeout == s.Driver.Spec.DraRegistrationTimeout &&
		spec.DraRegistrationMaxAttempts == s.Driver.Spec.DraRegistrationMaxAttempts
}

// configureSession gives the session the pools and device managers of the config, or none of them if it is nil. What
// wishes mean depends on the allocations of the node's pods, so they reach the devices only once those are restored.
func (c *Controller) configureSession(config *wishes.Merged, isRestored bool) {
	s := c.session
	if config == nil {
		config = &wishes.Merged{Spec: &v2alpha1.CiliumNetworkDriverNodeConfigSpec{}}
	}
	c.Pools.Merged.Store(config)
	if len(config.Outcomes) > 0 && !isRestored {
		return
	}
	s.Kubelet.SetPools(config.Spec.Pools)
	s.Configs.Set(config.Spec.DeviceManagerConfigs)
	if !c.isConfigured {
		c.isConfigured = true
		s.expectManagers()
		c.Phases.Complete(phase.Configured)
	}
}

// expectManagers registers the enabled device managers with the inventory. The inventory is complete once all of them
// have published their devices.
func (s *Session) expectManagers() {
	wanted, _ := s.Configs.Get()
	var enabled []types.DeviceManagerType
	for _, r := range s.Managers {
		if r.Config(wanted) != nil {
			enabled = append(enabled, r.Type)
		}
	}
	s.Inventory.Expect(enabled...)
}

// KeepConfig saves the driver's configuration in the journal until the context ends. It needs the phase Restored.
func (c *Controller) KeepConfig(ctx context.Context, health cell.Health) error {
	for {
		applied, changed := c.applied.Get()
		addresses, moved := c.Node.Addresses()
		ranges, rangesChanged := c.Cluster.Watch()
		if applied != nil {
			if err := c.session.Journal.SaveConfig(applied.config, addresses, ranges); err != nil {
				return err
			}
			health.OK("Kept")
		}
		select {
		case <-changed:
		case <-moved:
		case <-rangesChanged:
		case <-ctx.Done():
			return nil
		}
	}
}

// RepairUdevRules writes the rules for links again if they have changed. While no SR-IOV manager keeps the rules for
// VFs, it removes those of the VFs that no claim has.
func (c *Controller) RepairUdevRules(context.Context) error {
	c.NetManagers.CoverLinks()
	applied, _ := c.applied.Get()
	s := c.startedSession()
	if s == nil {
		if applied != nil { // The node has neither a config nor a prepared device.
			c.NetManagers.CoverVFs(nil)
		}
		return nil
	}
	configs, _ := s.Configs.Get()
	if c.Phases.Has(phase.Restored) && (configs == nil || configs.SRIOV == nil || !configs.SRIOV.Enabled) {
		c.NetManagers.CoverVFs(slices.DeleteFunc(c.NetManagers.VFs(),
			func(addr string) bool { return !c.Prepared(device.PCIName(addr)) }))
	}
	return nil
}

func (c *Controller) removeStaleSocket(driver string) {
	if err := dra.RemoveStaleSocket(c.KubeletRootDir, driver); err != nil {
		c.Logger.Warn("Cannot remove the registration socket of a previous run, so kubelet may register the driver late",
			"error", err)
	}
}
