// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

const askViewer = "for the exact cause, ask someone with the ClusterRole " + reader.ViewerRole + " to run this command"

// Gap is data that could not be read.
type Gap struct {
	What string
	Err  error
}

// IsDenied reports whether the caller may not read the data, as is usual for a tenant.
func (g Gap) IsDenied() bool { return apierrors.IsForbidden(g.Err) }

// String returns the data with the error.
func (g Gap) String() string { return g.What + ": " + g.Err.Error() }

// MarshalText implements [encoding.TextMarshaler].
func (g Gap) MarshalText() ([]byte, error) { return []byte(g.String()), nil }

// wasRead reports whether a read has succeeded, and otherwise notes once what the diagnosis lacks.
func (t *diagnoser) wasRead(what string, err error) bool {
	if err != nil && !slices.ContainsFunc(t.Unread, func(g Gap) bool { return g.What == what }) {
		t.Unread = append(t.Unread, Gap{what, err})
	}
	return err == nil
}

// doubtMistakes blames no tenant after a failed read, which may have hidden a fault of the cluster. Each step allows
// for the reads that are denied.
func (t *diagnoser) doubtMistakes() {
	if !slices.ContainsFunc(t.Unread, func(g Gap) bool { return !g.IsDenied() }) {
		return
	}
	for i, f := range t.Missing {
		if f.Kind == Mistake {
			t.Missing[i].Kind = Unknown
		}
	}
}

// withoutEvent explains a step that a component has not taken, and about which it has sent no event.
func (t *diagnoser) withoutEvent(cause, fix string) (Kind, advice.Advice) {
	if t.eventsUnread {
		return Unknown, advice.Advice{Cause: cause, Fix: askViewer}
	}
	return Fault, advice.Advice{Cause: cause, Fix: fix}
}
