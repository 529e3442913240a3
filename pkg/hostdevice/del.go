// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"context"
	"errors"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/cilium/networkdriver/pkg/nic"
)

// del releases an attachment. It is not an error if the attachment, the NIC or the namespace no longer exists.
func (c *call) del(ctx context.Context) error {
	// Without the override, the CNI library fails every call whose namespace is the host's. The override is safe,
	// because DEL never acts on a host interface by the name that the runtime passes.
	c.args.NetnsOverride = "TRUE"
	host, err := c.openHost()
	if err != nil {
		return err
	}
	defer host.Close()
	return errors.Join(c.releaseAttachment(ctx, host, c.attachment()), c.ipam(ctx, "DEL"))
}

// releaseAttachment releases one attachment. If the attachment has no readable record, the record is reconstructed.
func (c *call) releaseAttachment(ctx context.Context, host *nic.Place, a attachment) error {
	rec, err := c.store.load(a)
	var broken *brokenError
	switch {
	case errors.As(err, &broken):
		c.log.Warn("Cannot read the attachment's record; reconstructing it from the NIC's current state", "error", err)
	case err != nil:
		return errorf(types.ErrIOFailure, "%w", err)
	}
	if rec == nil {
		rec, err = c.reconstruct(host)
		if err != nil {
			return err
		}
		if rec == nil {
			c.log.Debug("There is no attachment to release")
			return errors.Join(c.store.remove(a), c.disownUnrecorded(ctx))
		}
	}
	return c.lockAndRelease(ctx, host, a, rec)
}

// lockAndRelease releases an attachment whose record was read or reconstructed without the NIC's lock.
func (c *call) lockAndRelease(ctx context.Context, host *nic.Place, a attachment, rec *record) error {
	var broken *brokenError
	lock, err := c.store.lock(ctx, rec.NIC.Key())
	if err != nil {
		return err
	}
	defer lock.Close()
	// While this call waited for the lock, the attachment may have been released and the NIC attached elsewhere.
	switch again, err := c.store.load(a); {
	case errors.As(err, &broken), again == nil && err == nil && !rec.recorded():
		holder, err := c.holder(func(id nic.Identity) bool { return id.Key() == rec.NIC.Key() })
		if err != nil {
			return err
		}
		if holder != nil {
			c.log.Info("The NIC belongs to another attachment now",
				"nic", rec.NIC.String(), "holder", holder.ContainerID)
			return c.store.remove(a)
		}
		// Save the record so that the next call can resume if this one is interrupted.
		rec.Recorded = nic.SinceBoot()
		if err := c.store.save(rec); err != nil {
			return errorf(types.ErrIOFailure, "%w", err)
		}
	case err != nil:
		return errorf(types.ErrIOFailure, "%w", err)
	case again == nil:
		return nil
	case again.NIC.Key() != rec.NIC.Key():
		return errorf(types.ErrTryAgainLater, "the attachment refers to a different NIC now")
	default:
		rec = again
	}
	return c.release(ctx, host, rec)
}

// recorded reports whether the record has been saved.
func (r *record) recorded() bool { return r.Recorded != 0 }
