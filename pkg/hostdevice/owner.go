// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"context"
	"errors"
	"slices"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
)

// own makes the plugin the owner of an attachment's NIC. Call it before the record is saved. The caller holds the NIC's
// lock.
func (c *call) own(r *record) error {
	_, err := c.owners.Claim(r.NIC.Key(), nicowner.Owner{
		Program: Name, For: "interface " + r.IfName + " of container " + r.ContainerID + ", network " + r.Network,
	})
	var taken *nicowner.TakenError
	switch {
	case errors.As(err, &taken):
		return errorf(types.ErrTryAgainLater, "%w", err)
	case err != nil:
		return errorf(types.ErrIOFailure, "%w", err)
	}
	return nil
}

// disown releases the ownership of the NIC with the given key, unless another record has the same key, because all NICs
// of one device share a key. The caller holds the NIC's lock.
func (c *call) disown(key string) error {
	recorded, err := c.isRecorded(key)
	if err != nil || recorded {
		return err
	}
	if err := c.owners.Release(key, Name); err != nil {
		return errorf(types.ErrIOFailure, "%w", err)
	}
	return nil
}

func (c *call) isRecorded(key string) (bool, error) {
	records, _, err := c.store.list()
	return slices.ContainsFunc(records, func(r *record) bool { return r.BootID == c.boot && r.NIC.Key() == key }), err
}

// disownUnrecorded releases the ownership of NICs that have no record. A killed call can leave such NICs, because
// ownership begins before the record is saved and ends after the record is deleted.
func (c *call) disownUnrecorded(ctx context.Context) error {
	keys, err := c.owners.Owned(Name)
	if err != nil {
		return errorf(types.ErrIOFailure, "%w", err)
	}
	for _, key := range keys {
		if recorded, err := c.isRecorded(key); err != nil {
			return err
		} else if recorded {
			continue
		}
		lock, err := c.store.lock(ctx, key)
		if err == nil {
			err = errors.Join(c.disown(key), lock.Close())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// forget deletes the record of an attachment whose NIC is back on the host, and releases the ownership of the NIC.
func (c *call) forget(r *record) error {
	if err := c.store.remove(r.attachment()); err != nil {
		return err
	}
	return c.disown(r.NIC.Key())
}

// refuseOwned returns an error if another program owns the device's NIC.
func (c *call) refuseOwned(device string) error {
	key := nic.PCI(device).Key()
	owner, err := c.owners.Owner(key)
	switch {
	case err != nil:
		return errorf(types.ErrIOFailure, "%w", err)
	case owner != nil && owner.Program != Name:
		return errorf(types.ErrTryAgainLater, "%w", &nicowner.TakenError{Key: key, Owner: *owner})
	}
	return nil
}
