// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// runtimeTimeout is how long Prepare waits for the container runtime. It covers a restart of the runtime. Together
// with the wait for a device's former holder, it stays within kubelet's timeout of 45 seconds.
const runtimeTimeout = 30 * time.Second

// Claims prepares and unprepares claims. Calls for different claims run concurrently.
type Claims interface {
	// Prepare sets up the claim's devices. It is idempotent; the error is shown in the pod's event.
	Prepare(ctx context.Context, claim *resourceapi.ResourceClaim) (admission.Result, error)
	// Unprepare releases the claim's devices. It succeeds for a claim that is not prepared.
	Unprepare(ctx context.Context, claim kubetypes.UID) error
	// RollBack releases a claim that has an address and whose pod has yet to start, and reports whether it has done so.
	RollBack(ctx context.Context, claim *resourceapi.ResourceClaim) bool
	// Redescribe corrects the device metadata that the claim's pods read, after the files were rewritten.
	Redescribe(ctx context.Context, claim kubetypes.UID) error
	// Unprepared reports that kubelet is getting a successful Unprepare response for all of these claims.
	Unprepared(claims []kubetypes.UID)
}

// Runtime is the connection to the container runtime, whose events move prepared devices into pods.
type Runtime interface {
	// WaitConnected waits until the runtime is connected. If the context ends first, the error gives the cause and the
	// fix.
	WaitConnected(ctx context.Context) error
}

// Metadata manages the device metadata files that are written with kubelet's calls. [metadata.Files] implements it.
type Metadata interface {
	// Options makes kubeletplugin write and remove the files.
	Options() []kubeletplugin.Option
	// Complete adds the content of the files to a claim's prepared devices.
	Complete(claim kubetypes.UID, devices []kubeletplugin.Device)
	// Check returns an error if the files for a claim with these CDI devices are missing.
	Check(claim tables.ClaimRef, ids []string) error
}

// kubeletPlugin answers kubelet's calls.
type kubeletPlugin struct {
	log      *slog.Logger
	driver   string
	claims   Claims
	reporter *reporter
	metadata Metadata
	runtime  Runtime
	// failed receives the error of a gRPC server that stopped unexpectedly.
	failed chan error
}

var _ kubeletplugin.DRAPlugin = &kubeletPlugin{}

func newKubeletPlugin(log *slog.Logger, driver string, claims Claims, reporter *reporter, metadata Metadata, runtime Runtime) *kubeletPlugin {
	return &kubeletPlugin{
		log: log, driver: driver, claims: claims, reporter: reporter, metadata: metadata, runtime: runtime,
		failed: make(chan error, 1),
	}
}

// PrepareResourceClaims implements [kubeletplugin.DRAPlugin].
func (p *kubeletPlugin) PrepareResourceClaims(ctx context.Context, cs []*resourceapi.ResourceClaim) (map[kubetypes.UID]kubeletplugin.PrepareResult, error) {
	results := each(cs, func(c *resourceapi.ResourceClaim) (kubetypes.UID, kubeletplugin.PrepareResult) {
		devices, err := p.prepare(ctx, c)
		return c.UID, kubeletplugin.PrepareResult{Devices: devices, Err: problem.Report(err)}
	})
	p.rollBackOthers(ctx, cs, results)
	for claim, result := range results {
		p.metadata.Complete(claim, result.Devices)
	}
	return results, nil
}

// rollBackOthers keeps a pod that waits for an address from holding those of its other networks. Kubelet sends one pod's
// unprepared claims in one call, and sends them all again if one fails. It shows the error of any of them, so a claim
// that is rolled back gets the error of the one that waits.
func (p *kubeletPlugin) rollBackOthers(ctx context.Context, cs []*resourceapi.ResourceClaim,
	results map[kubetypes.UID]kubeletplugin.PrepareResult,
) {
	i := slices.IndexFunc(cs, func(c *resourceapi.ResourceClaim) bool {
		return errors.Is(results[c.UID].Err, ipam.ErrUnavailable)
	})
	if i < 0 {
		return
	}
	for _, c := range cs {
		if results[c.UID].Err == nil && p.claims.RollBack(ctx, c) {
			results[c.UID] = results[cs[i].UID]
		}
	}
}

// prepare prepares one claim.
func (p *kubeletPlugin) prepare(ctx context.Context, claim *resourceapi.ResourceClaim) ([]kubeletplugin.Device, error) {
	if err := p.awaitRuntime(ctx); err != nil {
		return nil, problem.InClaim(claim.Namespace+"/"+claim.Name, err)
	}
	result, err := p.claims.Prepare(ctx, claim)
	if err != nil {
		return nil, err
	}
	devices := make([]kubeletplugin.Device, len(result.Devices))
	for i, d := range result.Devices {
		devices[i] = kubeletplugin.Device{
			Requests: []string{d.Request}, PoolName: d.Pool, DeviceName: d.Device,
			CDIDeviceIDs: []string{cdi.ID(p.driver, claim.UID, d.Request)},
		}
		if d.ShareID != "" {
			devices[i].ShareID = &d.ShareID
		}
	}
	return devices, nil
}

// described marks a claim as failed in the response to kubelet if its metadata files could not be written;
// kubeletplugin only logs that failure. It updates the files of the other claims, because their devices may have been
// attached since kubeletplugin read their state.
func (p *kubeletPlugin) described(ctx context.Context, cs []*drapb.Claim, answer *drapb.NodePrepareResourcesResponse) {
	for _, c := range cs {
		prepared := answer.GetClaims()[c.Uid]
		if prepared == nil || prepared.Error != "" {
			continue
		}
		var ids []string
		for _, d := range prepared.Devices {
			ids = append(ids, d.CdiDeviceIds...)
		}
		claim := tables.ClaimRef{Namespace: c.Namespace, Name: c.Name, UID: kubetypes.UID(c.Uid)}
		err := p.metadata.Check(claim, ids)
		if err == nil {
			err = p.claims.Redescribe(ctx, claim.UID)
		}
		if err != nil {
			err = problem.Report(problem.InClaim(claim.String(), err))
			answer.Claims[c.Uid] = &drapb.NodePrepareResourceResponse{Error: err.Error()}
		}
	}
}

// answered inspects the Unprepare response. kubelet considers the claims unprepared only if all of them succeeded.
func (p *kubeletPlugin) answered(ctx context.Context, answer *drapb.NodeUnprepareResourcesResponse) {
	var claims []kubetypes.UID
	for uid, c := range answer.GetClaims() {
		if c.GetError() != "" {
			return
		}
		claims = append(claims, kubetypes.UID(uid))
	}
	if ctx.Err() == nil {
		p.claims.Unprepared(claims)
	}
}

// awaitRuntime waits briefly for the runtime. kubelet starts the pod once its claims are prepared, and without the
// connection nothing would move the devices into it.
func (p *kubeletPlugin) awaitRuntime(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, runtimeTimeout)
	defer cancel()
	if err := p.runtime.WaitConnected(ctx); err != nil {
		return problem.NoRuntime.Wrap(fmt.Errorf("the pod would start without its devices: %w", err))
	}
	return nil
}

// UnprepareResourceClaims implements [kubeletplugin.DRAPlugin].
func (p *kubeletPlugin) UnprepareResourceClaims(ctx context.Context, cs []kubeletplugin.NamespacedObject) (map[kubetypes.UID]error, error) {
	return each(cs, func(c kubeletplugin.NamespacedObject) (kubetypes.UID, error) {
		return c.UID, p.claims.Unprepare(ctx, c.UID)
	}), nil
}

// each runs work for all claims concurrently, and returns the results by claim UID.
func each[C, R any](cs []C, work func(C) (kubetypes.UID, R)) map[kubetypes.UID]R {
	var wg sync.WaitGroup
	var mu sync.Mutex // guards results
	results := make(map[kubetypes.UID]R, len(cs))
	for _, c := range cs {
		wg.Go(panics.Guard(func() {
			uid, result := work(c)
			mu.Lock()
			defer mu.Unlock()
			results[uid] = result
		}))
	}
	wg.Wait()
	return results
}

// HandleError implements [kubeletplugin.DRAPlugin]. It is called for gRPC servers that stopped unexpectedly, which the
// plugin replaces, and for missing health reports. Publication has its own handler.
func (p *kubeletPlugin) HandleError(_ context.Context, err error, msg string) {
	if errors.Is(err, kubeletplugin.ErrRecoverable) {
		p.log.Warn("Cannot report device health to kubelet", slog.String("error", fmt.Sprintf("%s: %v", msg, err)))
		return
	}
	p.log.Error("Kubelet plugin server failed", slog.String("error", fmt.Sprintf("%s: %v", msg, err)))
	select {
	case p.failed <- fmt.Errorf("%s: %w", msg, err):
	default:
	}
}

// WatchHealthStatus implements [kubeletplugin.DRAPlugin].
func (p *kubeletPlugin) WatchHealthStatus(ctx context.Context, reports chan<- kubeletplugin.DeviceHealthReport) error {
	p.reporter.run(ctx, reports)
	return nil
}
