// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"context"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/resourceslice"
)

const (
	// repairedAnnotation is the time at which the agent has last deleted a surplus slice of the pool.
	repairedAnnotation = "networkdriver.cilium.io/repaired-at"
	// wakeUpTimeout bounds how long the other pools wait.
	wakeUpTimeout = 10 * time.Second
)

// wakeUp makes the scheduler try its waiting pods again after the controller has only deleted slices of a pool, such as
// the duplicates from a backup. The scheduler skips a pool that has too many slices, and ignores their deletion.
type wakeUp struct {
	writer *sliceWriter
	// seen has the controller's counters after its previous sync. Only its one worker uses the field.
	seen resourceslice.Stats
}

// afterSync only logs a failure, because the scheduler tries every pod again after some minutes.
func (u *wakeUp) afterSync(ctx context.Context, pool string) {
	controller := u.writer.controller.current.Load()
	before := u.seen
	if controller == nil {
		return
	}
	u.seen = controller.GetStats()
	if u.seen.NumDeletes == before.NumDeletes ||
		u.seen.NumCreates+u.seen.NumUpdates > before.NumCreates+before.NumUpdates {
		return
	}
	if err := u.touch(ctx, pool); err != nil && ctx.Err() == nil {
		u.writer.log.Warn("Cannot notify the scheduler of a repaired pool; pods may wait for some minutes",
			"pool", pool, "error", err)
	}
}

// touch updates one slice of the pool, if the pool still has any.
func (u *wakeUp) touch(ctx context.Context, pool string) error {
	ctx, cancel := context.WithTimeout(ctx, wakeUpTimeout)
	defer cancel()
	api := u.writer.client.ResourceV1().ResourceSlices()
	list, err := api.List(ctx, metav1.ListOptions{FieldSelector: u.writer.selector()})
	if err != nil {
		return err
	}
	for _, slice := range list.Items {
		if slice.Spec.Pool.Name == pool {
			metav1.SetMetaDataAnnotation(&slice.ObjectMeta, repairedAnnotation, time.Now().UTC().Format(time.RFC3339Nano))
			_, err = api.Update(ctx, &slice, metav1.UpdateOptions{})
			break
		}
	}
	return err
}
