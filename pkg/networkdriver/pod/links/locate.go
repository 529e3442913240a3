// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"context"
	"errors"
	"fmt"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Place is the network namespace that a device's link is in.
type Place int

const (
	// Gone means that the link does not exist. A virtual link was destroyed, or a PCI device was removed or has no
	// driver that creates a link.
	Gone Place = iota
	// InPod means the pod's network namespace.
	InPod
	// OnHost means the host's network namespace.
	OnHost
	// Elsewhere means a third namespace, such as one that the pod created.
	Elsewhere
)

// Location is the result of [Mover.Locate].
type Location struct {
	Place Place
	// Attachment describes the link if it is in the pod.
	Attachment *types.Attachment
	// NoMaster is true if the link is in the pod, and is not a port of a bond or another master.
	NoMaster bool
	// Why explains what happened to a link that is gone.
	Why string
}

// Locate looks for the device's link in the network namespace at netnsPath, on the host and elsewhere. It changes
// nothing. An empty path, or a namespace that no longer exists, counts as a namespace without links.
func (m *Mover) Locate(ctx context.Context, netnsPath string, dev types.Device) (Location, error) {
	seen, err := m.locate(ctx, netnsPath, dev)
	if err != nil {
		return Location{}, fmt.Errorf("look for device %s in %s: %w", dev.IfName(), netnsPath, err)
	}
	return seen, nil
}

func (m *Mover) locate(ctx context.Context, netnsPath string, dev types.Device) (Location, error) {
	if err := ctx.Err(); err != nil {
		return Location{}, err
	}
	if dev.Link().IsZero() {
		return Location{Why: "the device has no link"}, nil
	}
	host, err := m.OpenHost()
	if err != nil {
		return Location{}, err
	}
	defer host.Close()
	if seen, err := m.locateInPod(host, netnsPath, dev); err != nil || seen.Place == InPod {
		return seen, err
	}
	if link, err := host.Find(dev.Link(), nil); err != nil || link != nil {
		return Location{Place: OnHost}, err
	}
	elsewhere, why, err := host.Elsewhere(ctx, dev.Link())
	if elsewhere {
		m.createdIn.Delete(dev.Link())
		return Location{Place: Elsewhere}, nil
	}
	return Location{Why: why}, err
}

// locateInPod returns the zero Location if the device's link is not in the namespace.
func (m *Mover) locateInPod(host *nic.Place, netnsPath string, dev types.Device) (Location, error) {
	if netnsPath == "" {
		return Location{}, nil
	}
	pod, err := m.openPod(netnsPath, host.NS.ID)
	if errors.Is(err, netnamespace.ErrNone) {
		return Location{}, nil
	} else if err != nil {
		return Location{}, err
	}
	defer pod.Close()
	link, err := pod.Find(dev.Link(), nil)
	if err != nil || link == nil {
		return Location{}, err
	}
	att, err := m.describeAttachment(pod, link)
	return Location{Place: InPod, Attachment: att, NoMaster: link.Attrs().MasterIndex == 0}, err
}
