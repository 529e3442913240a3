// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/cilium/hive/cell"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/logging"
	"github.com/cilium/networkdriver/pkg/networkdriver/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// apply applies the newest node config if it is valid.
func (a *agent) apply(ctx context.Context) {
	a.invalid, a.restart = nil, nil
	if a.config == nil {
		a.Logger.Info("There is no node config: no devices are published, and running pods keep their devices")
		a.active = nil
		if a.session == nil {
			a.forgetLast()
			a.serveExisting(ctx, v2alpha1.DefaultDriverName)
		} else {
			a.session.configure(nil, false)
		}
		a.applied.Set(&applied{})
		return
	}
	log := a.Logger.With("nodeConfig", a.config.Name, "generation", a.config.Generation)
	active, err := a.newMerger(a.config)
	if err != nil {
		log.Error("Node config is invalid, the previous config stays applied", "error", err)
		a.invalid = &nodestatus.Problem{Reason: nodestatus.ReasonInvalidConfig, Message: err.Error()}
		if a.session == nil {
			a.serveExisting(ctx, a.config.Spec.DriverName)
		}
		return
	}
	spec := active.merged.Spec
	if a.session == nil {
		a.startSession(spec, active.merged)
	} else {
		a.configure(ctx, active)
	}
	if s := a.session; !s.registersAs(spec) {
		message := fmt.Sprintf("driverName and draRegistration settings are read when the agent starts: it is registered as %s, restart it to change them", s.spec.DriverName)
		log.Warn("A change in the node config needs a restart of the agent", "reason", message)
		a.restart = &nodestatus.Problem{Reason: nodestatus.ReasonRestartRequired, Message: message}
	}
	a.active = active
	a.applied.Set(&applied{a.config})
	log.Info("Node config is applied", "pools", len(spec.Pools))
}

// startFromLast starts a session from the last applied node config, if there is one, so that pods with devices do not
// wait for the API server. The config that the API server returns later is applied as a change.
func (a *agent) startFromLast(cause string) {
	if a.session != nil {
		return
	}
	last, err := a.newJournal("").LastConfig()
	if err != nil || last == nil {
		if err != nil {
			a.Logger.Error("The API server does not answer, and the saved node config cannot be read; the driver waits", "error", err)
		}
		return
	}
	log := a.Logger.With("nodeConfig", last.Config.Name, "generation", last.Config.Generation)
	active, err := a.newMerger(last.Config)
	if err != nil {
		log.Error("The API server does not answer, and the saved node config is invalid for this version; the driver waits", "error", err)
		return
	}
	a.last = &nodestatus.Problem{Reason: nodestatus.ReasonLastConfig, Message: fmt.Sprintf("running from the last node config, of generation %d: %s",
		last.Config.Generation, cause)}
	log.Warn("Running from the last node config", "reason", a.last.Message)
	a.metrics.node.LastConfig.Set(1)
	a.node.assume(last.Addresses)
	a.config, a.active = last.Config, active
	a.startSession(active.merged.Spec, active.merged)
}

// forgetLast removes the saved node config, so that an agent that starts while the API server is unreachable does not
// use a deleted config.
func (a *agent) forgetLast() {
	if err := a.newJournal("").SaveConfig(nil, nil); err != nil {
		a.Logger.Error("Cannot remove the saved node config; an agent that starts while the API server is unreachable would use the deleted config", "error", err)
	}
}

// startSession starts the driver under the name in spec, with the pools and device managers of config. A nil config has
// none.
func (a *agent) startSession(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec, config *wishes.Merged) {
	a.removeStaleSocket(spec.DriverName)
	a.session = a.newSession(spec)
	a.session.Reservations.IsListed = a.session.guard.Lists
	a.session.configure(config, false)
	close(a.started)
}

// serveExisting starts a session that publishes nothing if pods on this node have devices from before the agent
// started. Even without a valid config, the agent must attach those devices to new sandboxes and release them.
//
// The driver's name is never taken from the pods' claims. Whoever may write a claim's status could have the agent
// register with kubelet in the place of another driver.
func (a *agent) serveExisting(ctx context.Context, driverName string) {
	spec := &v2alpha1.CiliumNetworkDriverNodeConfigSpec{DriverName: driverName}
	spec.Default()
	if spec.Validate() != nil {
		return // the driver name itself is invalid
	}
	held, err := a.hasDevices(ctx, spec.DriverName)
	switch {
	case ctx.Err() != nil || err == nil && !held:
		return
	case err != nil:
		a.Logger.Warn("Cannot find out whether pods of this node have devices, and there is no valid node config; assuming that they do",
			"driver", spec.DriverName, "error", err)
	default:
		a.Logger.Warn("Pods of this node have allocated devices, and there is no valid node config: the agent manages their devices and publishes none",
			"driver", spec.DriverName)
	}
	a.startSession(spec, nil)
}

// hasDevices reports whether there are devices to manage, either in the journal or allocated to pods on this node.
func (a *agent) hasDevices(ctx context.Context, driverName string) (bool, error) {
	records := a.newJournal("")
	if err := records.Open(); err != nil {
		return false, err
	}
	if slices.ContainsFunc(records.Entries(), func(e *journal.Entry) bool { return e.Driver == driverName }) {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, hasDevicesTimeout)
	defer cancel()
	pods, err := a.listPods(ctx)
	if err != nil {
		return false, err
	}
	return allocation.NewRestorer(allocation.RestorerParams{
		Logger: a.Logger, Claims: claimstatus.NewClaimClient(a.Clientset.ResourceV1()),
		DriverName: driverName, NodeName: a.Config.NodeName,
	}).HasAllocatedClaims(ctx, pods)
}

// listPods lists the pods of this node. It retries until it succeeds or the context ends.
func (a *agent) listPods(ctx context.Context) ([]*corev1.Pod, error) {
	selector := fields.OneTermEqualSelector("spec.nodeName", a.Config.NodeName).String()
	var failing logging.Problems[metav1.StatusReason]
	for {
		list, err := a.Clientset.CoreV1().Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: selector})
		if err == nil {
			pods := make([]*corev1.Pod, len(list.Items))
			for i := range list.Items {
				pods[i] = &list.Items[i]
			}
			return pods, nil
		}
		level := failing.Level(apierrors.ReasonForError(err), slog.LevelWarn)
		a.Logger.Log(ctx, level, "Cannot list the node's pods, trying again", "error", err)
		if !concurrency.Sleep(ctx, listRetryDelay) {
			return nil, ctx.Err()
		}
	}
}

// registersAs reports whether spec has the driver name and registration settings that the session started with.
func (s *session) registersAs(spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec) bool {
	return spec.DriverName == s.spec.DriverName &&
		spec.DraRegistrationRetryInterval == s.spec.DraRegistrationRetryInterval &&
		spec.DraRegistrationTimeout == s.spec.DraRegistrationTimeout &&
		spec.DraRegistrationMaxAttempts == s.spec.DraRegistrationMaxAttempts
}

// configure gives the session the pools and device managers of the config, or none of them if it is nil. What
// wishes mean depends on the allocations of the node's pods, so they reach the devices only once those are restored.
func (s *session) configure(config *wishes.Merged, isRestored bool) {
	if config == nil {
		config = &wishes.Merged{Spec: &v2alpha1.CiliumNetworkDriverNodeConfigSpec{}}
	}
	s.pools.merged.Store(config)
	if len(config.Outcomes) > 0 && !isRestored {
		return
	}
	s.kubelet.SetPools(config.Spec.Pools)
	s.configs.Set(config.Spec.DeviceManagerConfigs)
	if !isClosed(s.configured) {
		s.expectManagers()
		close(s.configured)
	}
}

// expectManagers registers the enabled device managers with the inventory. The inventory is complete once all of them
// have published their devices.
func (s *session) expectManagers() {
	wanted, _ := s.configs.Get()
	var enabled []types.DeviceManagerType
	for _, r := range s.managers {
		if r.Config(wanted) != nil {
			enabled = append(enabled, r.Type)
		}
	}
	s.inventory.Expect(enabled...)
}

// keepConfig saves the driver's configuration in the journal once no other agent is running.
func (s *session) keepConfig(ctx context.Context, health cell.Health) error {
	_, restored := s.allocations.Initialized(s.db.ReadTxn())
	for ok := wait(ctx, restored); ok; {
		applied, changed := s.agent.applied.Get()
		addresses, moved := s.agent.node.addresses()
		if applied != nil {
			if err := s.journal.SaveConfig(applied.config, addresses); err != nil {
				return err
			}
			health.OK("Kept")
		}
		select {
		case <-changed:
		case <-moved:
		case <-ctx.Done():
			ok = false
		}
	}
	return nil
}
