// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"time"

	"github.com/cilium/networkdriver/test/lab"
)

// apiDown stops the API server and etcd while pods run. If restart is set, it also restarts the agent during the
// outage.
func apiDown(duration time.Duration, restart bool) func(context.Context, *bench, int) error {
	return func(ctx context.Context, b *bench, _ int) error {
		names, err := b.started(ctx, twoPods...)
		if err != nil {
			return err
		}
		cp := b.ControlPlane()
		b.fault()
		for _, program := range []string{lab.APIServer, lab.Etcd} {
			if err := cp.StopProgram(program); err != nil {
				return err
			}
		}
		if restart {
			if err := b.killAgent(ctx); err != nil {
				return err
			}
			if err := b.StartAgent(ctx, b.node); err != nil {
				return err
			}
		}
		time.Sleep(duration)
		for _, program := range []string{lab.Etcd, lab.APIServer} {
			if err := cp.Start(ctx, program); err != nil {
				return err
			}
		}
		b.fault()
		more, err := b.started(ctx, kind{template: "vf", vlan: firstVLAN + 2, shape: "once"})
		if err != nil {
			return err
		}
		if err := b.running(ctx, names...); err != nil {
			return err
		}
		b.recovered()
		return b.delete(ctx, 1, append(names, more...)...)
	}
}

// apiDownWhilePodsTerminate stops the API server just after pods were force-deleted. Odd rounds also restart the agent
// during the outage.
func apiDownWhilePodsTerminate(ctx context.Context, b *bench, number int) error {
	names, err := b.started(ctx, twoPods...)
	if err != nil {
		return err
	}
	if err := b.deleteNow(ctx, 0, names...); err != nil {
		return err
	}
	b.fault()
	if err := b.ControlPlane().StopProgram(lab.APIServer); err != nil {
		return err
	}
	if number%2 == 1 {
		if err := b.killAgent(ctx); err != nil {
			return err
		}
		if err := b.StartAgent(ctx, b.node); err != nil {
			return err
		}
	}
	time.Sleep(10 * time.Second)
	if err := b.ControlPlane().Start(ctx, lab.APIServer); err != nil {
		return err
	}
	return b.gone(ctx, names...)
}
