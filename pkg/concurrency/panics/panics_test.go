// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package panics_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// One test has all cases, because the interception lasts as long as the process.
func TestIntercept(t *testing.T) {
	broken := func() { panic("broken") }
	require.PanicsWithValue(t, "broken", panics.Guard(broken), "the driver's own programs still crash")
	require.PanicsWithValue(t, "broken", func() { defer panics.Contain(); broken() })

	reported := make(chan panics.Panic)
	byHost := make(chan any)
	utilruntime.PanicHandlers = append(utilruntime.PanicHandlers, func(_ context.Context, value any) {
		byHost <- value
		select {} // Cilium's handler exits.
	})
	panics.Intercept(func(p panics.Panic) { reported <- p })
	require.Equal(t, 3, panics.Guard(func(a, b int) int { return a + b })(1, 2))

	continued := make(chan string, 4)
	for name, c := range map[string]struct {
		run      func()
		survives bool
	}{
		"goroutine": {run: panics.Guard(broken)},
		"informer":  {run: func() { wait.Until(broken, time.Hour, nil) }},
		"request":   {run: func() { defer panics.Survive(); broken() }, survives: true},
		"reconciler": {survives: true, run: func() {
			defer func() { // as in controller-runtime
				value := recover()
				for _, handle := range utilruntime.PanicHandlers {
					handle(t.Context(), value)
				}
			}()
			broken()
		}},
	} {
		go func() { c.run(); continued <- name }()
		select {
		case p := <-reported:
			require.EqualError(t, p, "panic: broken", name)
			require.Contains(t, p.Stack, "panics_test.go", name)
			require.Equal(t, c.survives, p.Survived, name)
		case <-byHost:
			t.Fatalf("the host has exited after a panic in a %s", name)
		}
		if c.survives {
			require.Equal(t, name, <-continued)
		}
	}

	go wait.Until(nil, time.Hour, nil) // No function of the driver is in this stack.
	select {
	case <-byHost:
	case p := <-reported:
		t.Fatalf("the host's panic was taken for the driver's:\n%s", p.Stack)
	}
	require.Empty(t, continued)
}
