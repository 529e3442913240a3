// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package panics keeps a panic of the driver from terminating another program in which the driver runs.
//
// In the driver's own programs this package does nothing, and a panic terminates the process. After [Intercept], a
// goroutine that panics reports that and then blocks permanently. It must not return, because whoever waits for it
// would take its unfinished work for done. The state is global, because the alternative to it is the process's exit.
//
// Pass each function that starts a goroutine through [Guard]. A test checks that. A method that a library calls on a
// goroutine of its own defers [Contain].
package panics

import (
	"context"
	"fmt"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
)

// Panic describes a panic of the driver.
type Panic struct {
	Value any
	Stack string
	// Survived is true if only one request or reconciliation has failed, and its goroutine continues.
	Survived bool
}

func (p Panic) Error() string { return fmt.Sprintf("panic: %v", p.Value) }

var (
	handler        atomic.Pointer[func(Panic)]
	wrapKubernetes = sync.OnceFunc(func() {
		host := utilruntime.PanicHandlers
		utilruntime.PanicHandlers = []func(context.Context, any){
			func(ctx context.Context, value any) { fromKubernetes(ctx, value, host) },
		}
	})
)

// Intercept passes the driver's panics to report, which must not block. Call it before the driver is built.
func Intercept(report func(Panic)) {
	handler.Store(&report)
	wrapKubernetes()
}

// Contain handles a panic of the goroutine. It works only if it is deferred directly.
func Contain() {
	if report := handler.Load(); report != nil {
		if value := recover(); value != nil {
			(*report)(Panic{Value: value, Stack: string(debug.Stack())})
			select {}
		}
	}
}

// Survive is [Contain] for a request that nothing else depends on. The goroutine continues.
func Survive() {
	if report := handler.Load(); report != nil {
		if value := recover(); value != nil {
			(*report)(Panic{Value: value, Stack: string(debug.Stack()), Survived: true})
		}
	}
}

// Guard returns a function that defers [Contain] and calls fn. F is a function type that is not variadic.
func Guard[F any](fn F) F {
	if handler.Load() == nil {
		return fn
	}
	return reflect.MakeFunc(reflect.TypeFor[F](), func(args []reflect.Value) []reflect.Value {
		defer Contain()
		return reflect.ValueOf(fn).Call(args)
	}).Interface().(F)
}

// fromKubernetes gets the panics that Kubernetes' libraries catch in informers, reflectors, reconcilers and webhooks.
// Cilium's handler terminates the process, so the host's handlers get only the panics without the driver in their
// stack.
func fromKubernetes(ctx context.Context, value any, host []func(context.Context, any)) {
	const driver, self = "github.com/cilium/networkdriver/", "github.com/cilium/networkdriver/pkg/concurrency/panics."
	const repanics = "k8s.io/apimachinery/pkg/util/runtime.handleCrash" // controller-runtime returns an error instead
	callers := callersOutside(self)
	if !slices.ContainsFunc(callers, func(name string) bool { return strings.HasPrefix(name, driver) }) {
		for _, handle := range host {
			handle(ctx, value)
		}
		return
	}
	p := Panic{Value: value, Stack: string(debug.Stack()), Survived: callers[0] != repanics}
	(*handler.Load())(p)
	if !p.Survived {
		select {}
	}
}

// callersOutside names the functions of the goroutine's stack that lack the prefix, innermost first.
func callersOutside(prefix string) (names []string) {
	counters := make([]uintptr, 1024)
	frames := runtime.CallersFrames(counters[:runtime.Callers(1, counters)])
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		if !strings.HasPrefix(frame.Function, prefix) {
			names = append(names, frame.Function)
		}
	}
	return names
}
