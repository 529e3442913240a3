// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
)

// cacheTimeout ends the wait for a write to appear in the cache. Someone may have deleted a new set at once.
const cacheTimeout = 30 * time.Second

type peerSet = v2alpha1.CiliumNetworkDriverPeerSet

// writer writes peer sets.
type writer struct {
	client client.Writer
	// replaced has the resource versions that the last pass has replaced, by name. It is "" for a new set.
	replaced map[string]string
	wroteAt  time.Time
}

// isAhead reports whether the cache lacks a write of the last pass.
func (w *writer) isAhead(stored map[string]*peerSet, now time.Time) bool {
	for name, version := range w.replaced {
		if versionOf(stored[name]) == version {
			return now.Sub(w.wroteAt) < cacheTimeout
		}
	}
	return false
}

func versionOf(set *peerSet) string {
	if set == nil {
		return ""
	}
	return set.ResourceVersion
}

// write stores the owner sets, and only then the others. One namespace's failure does not stop another's writes.
func (w *writer) write(ctx context.Context, stored map[string]*peerSet, wanted specs, now func() time.Time) error {
	w.replaced = map[string]string{}
	var failed error
	done := func(name string, err error) {
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("peer set %s: %w", name, err))
			return
		}
		w.replaced[name] = versionOf(stored[name])
		w.wroteAt = now()
	}
	for _, owners := range []bool{true, false} {
		if failed != nil {
			break
		}
		for name, set := range wanted {
			set.ResourceVersion = versionOf(stored[name])
			switch {
			case (set.Spec.Namespace == "") != owners:
			case stored[name] == nil:
				done(name, w.client.Create(ctx, set.DeepCopy())) // The reply would stay in memory until the pass ends.
			case !reflect.DeepEqual(packedSpec(stored[name]), packedSpec(set)) ||
				stored[name].Annotations[netpolicy.AttachmentsAnnotation] != set.Annotations[netpolicy.AttachmentsAnnotation]:
				done(name, w.client.Update(ctx, set.DeepCopy()))
			}
		}
	}
	for name, set := range stored {
		if _, keep := wanted[name]; !keep {
			done(name, client.IgnoreNotFound(w.client.Delete(ctx, set)))
		}
	}
	return failed
}
