// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bandwidth

import (
	"errors"
	"log/slog"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// scan finds the interfaces whose kernel has another limit than their rows. It enters only the pods that have a limit.
func (l *Limiter) scan() {
	drifted := sets.New[string]()
	namespaces := sets.New[string]()
	for _, i := range podinterface.Of(l.Rows()) {
		if valueOf(i) != "" && canLimit(i) && !l.Queues.Has(i, i.Config().Bandwidth()) {
			drifted.Insert(i.ID())
			namespaces.Insert(i.Stored().ClaimNamespace)
		}
	}
	l.mu.Lock()
	l.drifted = drifted
	l.mu.Unlock()
	for namespace := range namespaces {
		l.Changed(namespace)
	}
}

func (l *Limiter) hasDrifted(i podinterface.Interface) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.drifted.Has(i.ID())
}

func (l *Limiter) forgetDrift(i podinterface.Interface) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drifted.Delete(i.ID())
}

// has reports whether the kernel has the limit. A link that its pod has deleted needs none. After another error, the
// result is false, so that [target.set] meets and reports the cause.
func (t target) has(log *slog.Logger, limit types.Bandwidth) bool {
	isSame, err := t.compare(log, limit)
	return isSame || errors.Is(err, unix.ENODEV)
}

func (t target) compare(log *slog.Logger, limit types.Bandwidth) (isSame bool, _ error) {
	c, err := rtlink.DialPath(log, t.netns)
	if err != nil {
		return false, err
	}
	defer c.Close()
	link, err := t.link(c)
	if err != nil {
		return false, err
	}
	q, err := t.queues(c, link)
	if err != nil || !q.areFor(limit) {
		return false, err
	}
	redirects, err := countRedirects(c, link.Attrs().Index)
	if err != nil || redirects != redirectsFor(limit.Ingress) {
		return false, err
	}
	return firewall.HasPolicer(t.netns, t.id, limit.Egress/8)
}

func (q queues) areFor(limit types.Bandwidth) bool {
	outgoing := outgoingBucket(limit.Egress)
	return q.egress.rate == outgoing.rate && q.hasPriorities == outgoing.hasPriorities &&
		q.ingress.rate == limit.Ingress/8 && q.allowance.rate == allowanceFor(limit.Ingress)/8
}

// hasOwnQdisc reports whether the pod has given the link a root qdisc. The kernel's default has the handle 0. After an
// error the result is false, so that [target.set] meets and reports the cause.
func (t target) hasOwnQdisc(log *slog.Logger) (found bool) {
	c, err := rtlink.DialPath(log, t.netns)
	if err != nil {
		return false
	}
	defer c.Close()
	link, err := t.link(c)
	if err != nil {
		return false
	}
	_, _ = rtlink.Dump(c, unix.RTM_GETQDISC, unix.RTM_NEWQDISC, func(msg []byte) ([]struct{}, error) {
		qdisc := nl.DeserializeTcMsg(msg)
		if int(qdisc.Ifindex) == link.Attrs().Index && qdisc.Parent == netlink.HANDLE_ROOT {
			found = qdisc.Handle != 0 && qdisc.Handle != queueHandle
		}
		return nil, nil
	}, &nl.TcMsg{})
	return found
}
