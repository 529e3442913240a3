// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package concurrency

import "testing"

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestSetWakesEveryEarlierWatcher(t *testing.T) {
	var v Watchable[int]
	v.Set(1)
	got, first := v.Get()
	_, second := v.Get()
	if got != 1 || isClosed(first) {
		t.Fatalf("Get returned %d, closed: %t", got, isClosed(first))
	}
	v.Set(2)
	v.Set(3)
	if !isClosed(first) || !isClosed(second) {
		t.Fatal("Set did not wake both watchers")
	}
	if got, next := v.Get(); got != 3 || isClosed(next) {
		t.Fatalf("Get returned %d, closed: %t", got, isClosed(next))
	}
}

func TestNotifyWakesOnlyEarlierWatchers(t *testing.T) {
	var s Signal
	before := s.Changed()
	s.Notify()
	if !isClosed(before) || isClosed(s.Changed()) {
		t.Fatalf("earlier watcher woken: %t, later watcher woken: %t", isClosed(before), isClosed(s.Changed()))
	}
}
