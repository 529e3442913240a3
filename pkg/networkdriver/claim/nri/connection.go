// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/nri/pkg/api"
	"github.com/containerd/nri/pkg/stub"
	"github.com/containerd/ttrpc"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// PluginName and an index identify the driver to the runtime, which orders plugins by their index.
	PluginName = "networkdriver"

	// registrationLimit is how long the runtime may take from the connection to the first request.
	registrationLimit = 10 * time.Second
)

// Status reports whether the runtime is connected.
type Status struct {
	Connected bool
	// Reason explains why the runtime is not connected, and how to fix it.
	Reason string
}

// Plugin keeps the hooks connected to the runtime.
type Plugin struct {
	socketPath string
	index      string
	hooks      *Hooks
	log        *slog.Logger
	metrics    *Metrics
	// relistDelays is used by one connection at a time.
	relistDelays *concurrency.Backoff
	hookBlocks   *atomic.Bool

	mu      sync.Mutex // guards status and changed
	status  Status
	changed chan struct{}
}

// NewPlugin returns a plugin for the runtime's NRI socket. index is the two digits that order it among plugins.
// The plugin stores in hookBlocks whether a container that waits in an OCI hook delays other pods of the runtime.
func NewPlugin(socketPath, index string, hooks *Hooks, hookBlocks *atomic.Bool, metrics *Metrics, log *slog.Logger,
) *Plugin {
	return &Plugin{
		socketPath: socketPath, index: index, hooks: hooks, hookBlocks: hookBlocks, metrics: metrics, log: log,
		status:  Status{Reason: "not connected to the container runtime yet"},
		changed: make(chan struct{}), relistDelays: concurrency.NewBackoff(minRelistDelay, maxRelistDelay),
	}
}

// Status returns the present state and a channel that is closed when it changes.
func (p *Plugin) Status() (Status, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status, p.changed
}

// WaitConnected returns when the runtime is connected and synchronized.
func (p *Plugin) WaitConnected(ctx context.Context) error {
	for {
		status, changed := p.Status()
		if status.Connected {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", status.Reason, ctx.Err())
		}
	}
}

func (p *Plugin) set(status Status) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if status == p.status {
		return
	}
	if status.Connected {
		p.metrics.connected.Set(1)
		p.metrics.connections.Inc()
		p.log.Info("Connected to the container runtime through NRI", "socket", p.socketPath)
	} else {
		p.metrics.connected.Set(0)
		p.log.Warn("Not connected to the container runtime through NRI; devices are attached when it is back",
			"socket", p.socketPath, "reason", status.Reason)
	}
	p.status = status
	close(p.changed)
	p.changed = make(chan struct{})
}

// Run connects to the runtime and reconnects whenever the connection is lost, until the context ends. It then waits for
// running hooks.
func (p *Plugin) Run(ctx context.Context) error {
	delays := newReconnectDelays()
	for ctx.Err() == nil {
		began := time.Now()
		err := p.serve(ctx)
		if ctx.Err() != nil {
			break
		}
		if errors.Is(err, errRelist) {
			continue
		}
		p.set(Status{Reason: p.explain(err)})
		concurrency.Sleep(ctx, delays.after(err, time.Since(began)))
	}
	p.hooks.Wait()
	p.set(Status{Reason: "the driver is stopping"})
	return nil
}

// serve connects to the runtime and handles its requests until the connection closes.
func (p *Plugin) serve(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var d net.Dialer
	raw, err := d.DialContext(ctx, "unix", p.socketPath)
	if err != nil {
		return err
	}
	conn := watch(raw)
	defer conn.Close()

	session := &session{Hooks: p.hooks, plugin: p, configured: make(chan struct{}), listed: make(chan struct{}, 1)}
	plugin, err := stub.New(session,
		stub.WithLogger(stubLogger{p.log}),
		stub.WithPluginName(PluginName),
		stub.WithPluginIdx(p.index),
		stub.WithConnection(conn),
		stub.WithOnClose(cancel),
		stub.WithTTRPCOptions(nil, []ttrpc.ServerOpt{ttrpc.WithUnaryServerInterceptor(containPanic)}),
		// The plugin sets no failure policy. That policy covers all pods, so a hung agent would fail or delay those
		// without a claim too. The gate protects the others, and a new connection brings a new list of sandboxes.
	)
	if err != nil {
		return fmt.Errorf("create the NRI plugin: %w", err)
	}
	session.stub = plugin
	returned := make(chan struct{})
	defer close(returned)
	go panics.Guard(session.unblock)(ctx, conn, returned)

	relist := make(chan bool)
	go panics.Guard(func() {
		again := session.awaitRelist(ctx)
		if again {
			cancel()
		}
		relist <- again
	})()

	err = plugin.Run(ctx)
	plugin.Stop()
	cancel()
	if <-relist {
		return errRelist
	}
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

func containPanic(ctx context.Context, unmarshal ttrpc.Unmarshaler, _ *ttrpc.UnaryServerInfo, method ttrpc.Method,
) (any, error) {
	defer panics.Contain()
	return method(ctx, unmarshal)
}

// explain describes a connection failure so that an administrator can fix it.
func (p *Plugin) explain(err error) string {
	switch {
	case err == nil:
		return "the container runtime closed the NRI connection"
	case errors.Is(err, fs.ErrNotExist):
		return problem.Sprintf("NRI socket %s does not exist", p.socketPath).
			Fix("enable NRI in the container runtime (containerd: disable = false in the plugin " +
				"io.containerd.nri.v1.nri; CRI-O: enable_nri = true) or set --nri-socket-path")
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Sprintf("nothing listens on NRI socket %s: the container runtime is not running or has NRI disabled", p.socketPath)
	default:
		return fmt.Sprintf("NRI on %s: %v", p.socketPath, err)
	}
}

// session serves the hooks on one connection.
type session struct {
	*Hooks
	plugin     *Plugin
	stub       stub.Stub
	once       sync.Once
	configured chan struct{}
	// runtime is the runtime's name. listed receives a value when the runtime has listed its sandboxes.
	runtime atomic.Value
	listed  chan struct{}
}

// errRelist ends a connection that the plugin replaces at once, to get a new list of sandboxes.
var errRelist = errors.New("the list of sandboxes may be incomplete")

// errNotConfigured closes a connection that the runtime accepted but never configured.
var errNotConfigured = errors.New("the container runtime did not complete the plugin's registration")

// Configure is the runtime's first request.
func (s *session) Configure(_ context.Context, config, runtime, version string) (api.EventMask, error) {
	first := false
	s.once.Do(func() { close(s.configured); first = true })
	if !first {
		return 0, errNotConfigured
	}
	s.runtime.Store(runtime)
	s.plugin.hookBlocks.Store(locksShimDuringHooks(runtime, version))
	s.setRequestTimeout(s.stub.RequestTimeout())
	s.Logger.Info("Registered with the container runtime",
		"runtime", runtime, "version", version, "hookTimeout", s.hookTimeout())
	return 0, nil
}

// Synchronize is the runtime's second request. After the response, the runtime starts sending events.
func (s *session) Synchronize(ctx context.Context, pods []*api.PodSandbox, containers []*api.Container) ([]*api.ContainerUpdate, error) {
	updates, err := s.Hooks.Synchronize(ctx, pods, containers)
	if err != nil {
		return nil, err
	}
	if s.runtime.Load() == crio {
		s.findUnlisted(s.PreparedPods())
		select {
		case s.listed <- struct{}{}:
		default:
		}
	}
	s.plugin.set(Status{Connected: true})
	return updates, nil
}

// unblock aborts a stalled registration. The stub waits for Configure indefinitely, even after the connection closes,
// and gives up only if Configure fails.
func (s *session) unblock(ctx context.Context, conn *watchedConn, returned <-chan struct{}) {
	limit := time.NewTimer(registrationLimit)
	defer limit.Stop()
	select {
	case <-returned:
		return
	case <-s.configured:
		return
	case <-conn.ended:
	case <-ctx.Done():
	case <-limit.C:
	}
	conn.Close()
	// If the registration request is still pending, closing the connection makes it fail.
	limit.Reset(minDelay)
	select {
	case <-returned:
		return
	case <-limit.C:
	}
	s.once.Do(func() { close(s.configured) })
	if service, ok := s.stub.(api.PluginService); ok && conn.written.Load() {
		_, _ = service.Configure(ctx, &api.ConfigureRequest{})
	}
}
