// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claim

import (
	"context"
	"fmt"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/allocation"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicehealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/metadata"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/numa"
)

// Runtime is the connection to the container runtime, which calls the [nri.Hooks].
type Runtime interface {
	dra.Runtime
	// Run stays connected until the context ends.
	Run(context.Context) error
	Status() (nri.Status, <-chan struct{})
}

func newRuntime(s shared, hooks *nri.Hooks, blocks *pod.HookBlocks, metrics *nri.Metrics) Runtime {
	return nri.NewPlugin(s.Config.NRISocketPath, s.Config.NRIPluginIndex, hooks, &blocks.Bool, metrics, s.Logger)
}

func hookParams(s shared, exec *executor.Executor, pods *consumers.Checker, gate *cdi.Files, files *metadata.Files,
	alignment *numa.Checker,
) nri.Params {
	return nri.Params{
		Logger: s.Logger, Events: s.Events, Devices: exec, PreparedPods: exec.PreparedPods,
		AdmitBySpec: pods.CheckContainer, Created: alignment.Note, MergedVariables: gate.MergedVariables,
		Environment: files.Environment, PCIAddresses: s.Usage.PCIAddresses,
	}
}

func newNUMAChecker(s shared, exec *executor.Executor) *numa.Checker {
	return &numa.Checker{
		Sysfs: s.Config.SysfsPath, Remark: exec.Remark,
		DevicesOf: func(uid kubetypes.UID) []numa.PodDevice { return s.Usage.NUMADevices(s.Driver.Name(), uid) },
	}
}

func kubeletParams(s shared, manager *allocation.Manager, files *metadata.Files, runtime Runtime,
	health *devicehealth.Monitor, reservations *pools.Reservations, metrics *dra.Metrics,
) dra.Params {
	spec := s.Driver.Spec
	return dra.Params{
		Logger: s.Logger, DB: s.Tables.DB, Devices: s.Tables.Devices, Allocations: s.Tables.Allocations,
		Faults: s.Tables.Faults, Pools: s.Tables.Pools,
		Client: s.API.Client, PriorityClient: s.API.PriorityClient,
		Claims: manager, Metadata: files, Runtime: comparedRuntime{runtime, s.Phases}, Health: health, Metrics: metrics,
		Config: dra.Config{
			DriverName: spec.DriverName, NodeName: s.Config.NodeName, KubeletRootDir: s.Config.KubeletRootDir,
			RetryInterval: time.Duration(spec.DraRegistrationRetryInterval) * time.Second,
			Timeout:       time.Duration(spec.DraRegistrationTimeout) * time.Second,
			MaxAttempts:   int(spec.DraRegistrationMaxAttempts),
		},
		NodeUID: s.Watched.NodeUID, Reconnected: s.Watched.Reconnected.Changed, Reservations: reservations,
		Wishes: s.Usage.Pools.Merged.Load,
	}
}

// comparedRuntime reports the container runtime as connected only once the restored devices have been compared with the
// claims. No claim may be prepared before that.
type comparedRuntime struct {
	dra.Runtime
	phases *phase.Tracker
}

// WaitConnected implements [dra.Runtime].
func (r comparedRuntime) WaitConnected(ctx context.Context) error {
	if !r.phases.Wait(ctx, phase.Compared) {
		return fmt.Errorf("the API server has not answered since the agent was started, "+
			"so the claims' devices are unknown: %w", ctx.Err())
	}
	return r.Runtime.WaitConnected(ctx)
}
