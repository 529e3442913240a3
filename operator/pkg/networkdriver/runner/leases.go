// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package runner

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	coordinationclient "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/events"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

// MainLease is the lease of components that name no other.
const MainLease = "cilium-network-driver-operator"

// leases is a lock that consists of [MainLease] and the leases of all components. An operator of release 0.10.0 holds
// only those of its running components, so only a replica that holds them all knows that no such operator writes.
type leases struct {
	// all is sorted by name. Of two replicas that acquire at once, the loser therefore fails at the first lease.
	all    []*lease
	events events.EventRecorder
}

type lease struct {
	resourcelock.LeaseLock
	exists bool
}

func newLeases(restConfig *rest.Config, s Settings, components []Component) (*leases, error) {
	host, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	restConfig = rest.CopyConfig(restConfig)
	// The timeout keeps one hanging request from costing the leadership.
	restConfig.QPS, restConfig.RateLimiter, restConfig.Timeout = -1, nil, max(s.RenewDeadline/2, time.Second)
	api, err := coordinationclient.NewForConfig(restConfig)
	if err != nil {
		return nil, err
	}
	names := []string{MainLease}
	for _, c := range components {
		names = append(names, cmp.Or(c.Lease, MainLease))
	}
	slices.Sort(names)
	l, holder := &leases{}, resourcelock.ResourceLockConfig{Identity: host + "_" + string(uuid.NewUUID())}
	for _, name := range slices.Compact(names) {
		l.all = append(l.all, &lease{LeaseLock: resourcelock.LeaseLock{
			LeaseMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: name}, Client: api, LockConfig: holder,
		}})
	}
	return l, nil
}

// Get returns the longest lease that another replica holds, if there is one. The raw record covers all leases, so the
// lock expires only when nobody renews any of them.
func (l *leases) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	blocks := func(r *resourcelock.LeaderElectionRecord) int {
		if r.HolderIdentity == "" || r.HolderIdentity == l.Identity() {
			return 0
		}
		return r.LeaseDurationSeconds
	}
	result, all := &resourcelock.LeaderElectionRecord{}, []byte{}
	for _, one := range l.all {
		record, raw, err := one.Get(ctx)
		if apierrors.IsNotFound(err) {
			one.exists = false
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		one.exists, all = true, append(all, raw...)
		if blocks(record) >= blocks(result) {
			result = record
		}
	}
	return result, all, nil
}

// Update writes each lease, unless someone else has written it since it was read.
func (l *leases) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	for _, one := range l.all {
		write := one.Create
		if one.exists {
			write = one.Update
		}
		if err := write(ctx, record); err != nil {
			return fmt.Errorf("lease %s: %w", one.Describe(), err)
		}
		one.exists = true
	}
	return nil
}

func (l *leases) Create(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	return l.Update(ctx, record)
}

func (l *leases) Identity() string { return l.all[0].Identity() }

func (l *leases) Describe() string {
	var names []string
	for _, one := range l.all {
		names = append(names, one.Describe())
	}
	return strings.Join(names, ",")
}

func (l *leases) RecordEvent(text string) {
	l.events.Eventf(&coordinationv1.Lease{ObjectMeta: l.all[0].LeaseMeta}, nil, corev1.EventTypeNormal,
		"LeaderElection", text, "%s %s", l.Identity(), text)
}
