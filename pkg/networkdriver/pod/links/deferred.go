// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// origin is where a link was created: the host's ID of the pod's namespace, and the link's index there.
type origin struct{ namespace, index int }

// createAndConfigure creates the link of a deferred device in the pod. It returns [ErrLinkGone] if the device has to be
// prepared again first. After any other failure, the link is deleted.
func (m *Mover) createAndConfigure(host, pod *nic.Place, dev types.Device, config types.DeviceConfig,
) (*types.Attachment, error) {
	if att, err := m.configureInPod(pod, dev, config); !errors.Is(err, ErrLinkGone) {
		return att, err
	}
	link, err := device.Deferred(dev).CreateIn(pod, config)
	if err != nil {
		m.log.Info("Cannot create an interface inside its pod; preparing the device again",
			"device", dev.IfName(), "error", err)
		return nil, ErrLinkGone
	}
	// The kernel ignores a move into the link's own namespace, and applies the name and the other settings.
	att, err := m.moveAndConfigure(pod, pod, link, cmp.Or(config.LinkName(), link.Attrs().Name), dev, config)
	if err == nil {
		if namespace, err := host.NamespaceID(pod.NS); err == nil {
			m.createdIn.Store(dev.Link(), origin{namespace, link.Attrs().Index})
		}
		return att, nil
	}
	if undoErr := errors.Join(pod.Delete(link.Attrs().Index), m.removeLeftovers(host, pod, dev, config)); undoErr != nil {
		return nil, fmt.Errorf("%v; deleting the link failed too: %w", err, undoErr)
	}
	return nil, blameParameters(err, config)
}

// isDestroyed reports whether the kernel has destroyed a namespace, and its virtual links with it. A missing path does
// not prove that, because a process can still hold the namespace.
func isDestroyed(host *nic.Place, namespace int) bool {
	const loopback = 1
	_, _, err := host.Counters(namespace, loopback)
	return errors.Is(err, unix.EINVAL)
}

// deleteDeferred deletes the link of a deferred device, wherever its pod has put it.
func (m *Mover) deleteDeferred(ctx context.Context, host *nic.Place, netnsPath string, to restoreTarget) error {
	crashpoint.Here(crashpoint.DetachBefore)
	defer crashpoint.Here(crashpoint.DetachRestored)
	defer crashpoint.Here(crashpoint.DetachMoved)
	stored, _ := m.createdIn.LoadAndDelete(to.id)
	created, isKnown := stored.(origin)
	inPod := to.id
	inPod.Index = created.index // This saves a list of the pod's links, of which it can have any number.
	// Fetch deals with a namespace that cannot be opened or searched.
	if pod, err := m.openPod(netnsPath, host.NS.ID); err == nil {
		defer pod.Close()
		if link, _ := pod.Find(inPod, nil); link != nil {
			return pod.Delete(link.Attrs().Index)
		}
	} else if isKnown && isDestroyed(host, created.namespace) {
		return nil // CRI-O removes the namespace before it reports the pod's stop.
	}
	link, err := host.Fetch(ctx, nic.Search{ID: to.id, Want: to.want, Named: []string{netnsPath}})
	if link == nil {
		return err
	}
	return host.Delete(link.Attrs().Index)
}
