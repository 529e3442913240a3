// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package concurrency

import "testing"

func TestSetWakesEveryEarlierWatcher(t *testing.T) {
	var v Watchable[int]
	v.Set(1)
	got, first := v.Get()
	_, second := v.Get()
	if got != 1 || IsClosed(first) {
		t.Fatalf("Get returned %d, closed: %t", got, IsClosed(first))
	}
	v.Set(2)
	v.Set(3)
	if !IsClosed(first) || !IsClosed(second) {
		t.Fatal("Set did not wake both watchers")
	}
	if got, next := v.Get(); got != 3 || IsClosed(next) {
		t.Fatalf("Get returned %d, closed: %t", got, IsClosed(next))
	}
}

func TestNotifyWakesOnlyEarlierWatchers(t *testing.T) {
	var s Signal
	before := s.Changed()
	s.Notify()
	if !IsClosed(before) || IsClosed(s.Changed()) {
		t.Fatalf("earlier watcher woken: %t, later watcher woken: %t", IsClosed(before), IsClosed(s.Changed()))
	}
}
