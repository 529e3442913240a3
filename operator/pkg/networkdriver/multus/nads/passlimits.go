// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"errors"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"
)

// A namespace with more than backlogSize pending changes gets one in a pass, and then pauses for backlogPause. That leaves
// time, and a part of the operator's rate limit, to the others.
const backlogSize, backlogPause = 2, 100 * time.Millisecond

// maxExchange is the number of networks that one pass writes for NADs that can only change together.
const maxExchange = 16

var errWaiting = errors.New("a later pass will convert it")

// A pass converts about conversionLimit bytes of configuration for each namespace. A short one counts as
// leastConversion.
const conversionLimit, leastConversion = 32 << 10, 256

// conversions has the bytes that one pass has converted, by namespace.
type conversions map[string]int

// allow reports whether it is the NAD's turn, and counts it if so.
func (c conversions) allow(n *nad) bool {
	if c[n.key.Namespace] >= conversionLimit {
		return false
	}
	config, _, _ := unstructured.NestedString(n.object.Object, "spec", "config") // The conversion reports another type.
	c[n.key.Namespace] += max(len(config), leastConversion)
	return true
}

// passLimits limits the changes of one pass. The zero value sets no limit.
type passLimits struct {
	// paused has the namespaces whose backlog gets no change.
	paused sets.Set[string]
	// unlimited has the namespaces whose backlog gets all changes.
	unlimited sets.Set[string]
}

// share divides a list of changes among their namespaces.
type share struct {
	pending map[string]int
	served  sets.Set[string]
}

func newShare[T any](t passLimits, changes []T, namespaceOf func(T) string) share {
	s := share{map[string]int{}, t.paused.Clone()}
	if t.paused != nil {
		for _, change := range changes {
			s.pending[namespaceOf(change)]++
		}
	}
	for namespace := range t.unlimited {
		delete(s.pending, namespace)
	}
	return s
}

func (s share) isLimited(namespace string) bool { return s.pending[namespace] > backlogSize }
func (s share) isUsedUp(namespace string) bool {
	return s.isLimited(namespace) && s.served.Has(namespace)
}
func (s share) use(namespace string) { s.served.Insert(namespace) }

// takeDue returns the changes whose turn it is, and adds the namespaces of the others to waiting.
func takeDue[T any](t passLimits, waiting sets.Set[string], changes []T, namespaceOf func(T) string) (due []T) {
	s := newShare(t, changes, namespaceOf)
	for _, change := range changes {
		if namespace := namespaceOf(change); s.isUsedUp(namespace) {
			waiting.Insert(namespace)
		} else {
			s.use(namespace)
			due = append(due, change)
		}
	}
	return due
}
