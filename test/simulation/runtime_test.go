// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/nri/pkg/api"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/api/metadata/v1beta1"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
)

// requestTimeout is how long the runtime waits for a plugin.
const requestTimeout = 2 * time.Second

// containerRuntime creates sandboxes and containers, and calls the connected NRI plugin.
type containerRuntime struct {
	sim       *sim
	process   *process
	sandboxes []*sandbox
	plugin    *agentRun // the connected plugin, or nil
	// off is true while NRI is unavailable.
	off bool
	// keepsNetNS is true if each stop hook names the sandbox's network namespace. Otherwise chance decides.
	keepsNetNS bool
	// A plugin is synchronized only while no request is running.
	requests int
	syncing  bool
	// lock is held during each hook, whichever pod it is for.
	lock concurrency.KeyLocks[struct{}]
}

// sandbox is a pod sandbox.
type sandbox struct {
	id    string
	pod   *pod
	netns string
	// listed is true once the runtime lists the sandbox. ready is true while it runs.
	listed, ready bool
	containers    []*container
	// starting has the containers that are created, and that have yet to pass their OCI hooks and start.
	starting []*container
}

// container is a container of a pod. It starts again in each sandbox.
type container struct {
	name    string
	claims  []*claim
	sandbox *sandbox
	started bool
	// refusals counts the failed attempts to create or start the container.
	refusals int
	// opened lists the VFs whose device files the container has open.
	opened []opened
}

func (r *containerRuntime) of(pod kubetypes.UID) (list []*sandbox) {
	for _, sb := range r.sandboxes {
		if sb.pod.uid == pod && sb.listed {
			list = append(list, sb)
		}
	}
	return list
}

func (r *containerRuntime) remove(sb *sandbox) {
	r.sandboxes = slices.DeleteFunc(r.sandboxes, func(o *sandbox) bool { return o == sb })
}

// die kills the sandbox's processes. Its network namespace stays, because a bind mount holds it. Namespaces that the
// pod created are deleted.
func (r *containerRuntime) die(sb *sandbox) {
	sb.ready = false
	for _, c := range sb.containers {
		c.started = false
	}
	sb.containers = nil
	r.sim.kernel.end(sb.netns + "-own")
}

// exit stops a container.
func (r *containerRuntime) exit(c *container) {
	c.started = false
	c.sandbox.containers = slices.DeleteFunc(c.sandbox.containers, func(o *container) bool { return o == c })
}

func (sb *sandbox) event(withNetNS bool) *api.PodSandbox {
	p := &api.PodSandbox{Id: sb.id, Uid: string(sb.pod.uid), Namespace: podsNamespace, Name: sb.pod.name, Linux: &api.LinuxPodSandbox{}}
	if withNetNS {
		p.Linux.Namespaces = []*api.LinuxNamespace{{Type: "network", Path: sb.netns}}
	}
	return p
}

// serve runs a process's request in the runtime. The request continues if the process exits.
func (r *containerRuntime) serve(p *process, what string, work func() error) (err error) {
	done := make(chan error, 1)
	runtime := r.process
	go func() { done <- work() }()
	select {
	case err = <-done:
	case <-p.ctx.Done():
	case <-runtime.ctx.Done():
		err = errors.New("the runtime has gone away")
	}
	r.sim.do(&call{process: p, key: "answer of the runtime to " + what})
	return err
}

// begin waits until no plugin is being synchronized, and starts a request. Call end within a step to finish it.
func (r *containerRuntime) begin(what string, effect func()) (end func()) {
	r.sim.do(&call{process: r.process, key: what, takes: span{time.Millisecond, 50 * time.Millisecond},
		ready: func() bool { return !r.syncing }, effect: func() { r.requests++; effect() }})
	return func() { r.requests-- }
}

// hook calls the plugin, if one is connected. A hook that times out fails the request.
func (r *containerRuntime) hook(what string, work func(context.Context, *agentRun) error) error {
	unlock, err := r.lock.Lock(r.process.ctx, struct{}{})
	if err != nil {
		return err
	}
	defer unlock()
	r.sim.do(&call{process: r.process, key: "lock for " + what, poll: true})
	a := r.plugin
	if a == nil {
		return nil
	}
	return r.sim.ask(r.process, a, what, requestTimeout, func(ctx context.Context) error {
		began := time.Now()
		err := work(ctx, a)
		a.lockUse.add(began)
		return err
	})
}

// run creates a sandbox for the pod.
func (r *containerRuntime) run(pod *pod) error {
	s := r.sim
	p := r.process
	var sb *sandbox
	var err error
	end := r.begin("run sandbox of "+pod.name, func() {
		id := s.name("sandbox")
		sb = &sandbox{id: id, pod: pod, netns: "/run/netns/" + id}
		r.sandboxes = append(r.sandboxes, sb)
		s.kernel.namespaces[sb.netns] = &namespace{path: sb.netns, pod: pod}
		s.note("  it is %s", id)
		err = s.kernel.cniAdd(sb)
	})
	if err == nil {
		err = r.hook("RunPodSandbox "+sb.id, func(ctx context.Context, a *agentRun) error {
			defer s.interfaceMutant.afterHook(ctx, a, pod)
			return a.Hooks.RunPodSandbox(ctx, sb.event(true))
		})
	}
	if err == nil {
		s.do(&call{process: p, key: "sandbox of " + pod.name + " runs", takes: span{time.Millisecond, 30 * time.Millisecond}, effect: func() {
			sb.listed = true
			sb.ready = true
			end()
		}})
		return nil
	}
	s.do(&call{process: p, key: "sandbox of " + pod.name + " is taken down", effect: func() { s.kernel.cniDel(sb); s.kernel.end(sb.netns) }})
	_ = r.hook("RemovePodSandbox "+sb.id, func(ctx context.Context, a *agentRun) error {
		return a.Hooks.RemovePodSandbox(ctx, sb.event(true))
	})
	s.do(&call{process: p, key: "sandbox of " + pod.name + " is removed", effect: func() { r.remove(sb); end() }})
	return fmt.Errorf("run sandbox: %w", err)
}

// resolve resolves the CDI devices of a container's claims.
func (r *containerRuntime) resolve(c *container) (all specs.ContainerEdits, err error) {
	for _, claim := range c.claims {
		for _, request := range claim.requests {
			for _, id := range []string{cdi.ID(driverName, claim.uid, request), metadataID(claim.uid, request)} {
				edits, ok := r.cdiDevice(id)
				if !ok {
					return all, fmt.Errorf("unresolvable CDI devices %s", id)
				}
				all.Env = append(all.Env, edits.Env...)
				all.DeviceNodes = append(all.DeviceNodes, edits.DeviceNodes...)
				all.Mounts = append(all.Mounts, edits.Mounts...)
				all.Hooks = append(all.Hooks, edits.Hooks...)
			}
		}
	}
	return all, nil
}

func (r *containerRuntime) cdiDevice(id string) (edits specs.ContainerEdits, ok bool) {
	files, err := filepath.Glob(filepath.Join(r.sim.cdiDir(), "*.json"))
	if err != nil {
		return edits, false
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		var spec specs.Spec
		if err != nil || json.Unmarshal(data, &spec) != nil {
			continue
		}
		for _, d := range spec.Devices {
			if spec.Kind+"="+d.Name == id {
				edits = d.ContainerEdits
				edits.Env = append(edits.Env, spec.ContainerEdits.Env...)
				edits.Hooks = spec.ContainerEdits.Hooks
				return edits, true
			}
		}
	}
	return edits, false
}

// start creates and starts a container.
func (r *containerRuntime) start(sb *sandbox, c *container) error {
	s := r.sim
	p := r.process
	var edits specs.ContainerEdits
	var nodes []string
	var had []*vf
	var has []opened
	var created time.Time
	var err error
	end := r.begin(fmt.Sprintf("create container %s of %s in %s", c.name, sb.pod.name, sb.id), func() {
		had = s.kernel.in(sb.netns)
		created = time.Now()
		if !s.mutant.noCDI {
			edits, err = r.resolve(c)
		}
		for _, node := range edits.DeviceNodes {
			nodes = append(nodes, node.Path)
		}
		if err == nil {
			has, err = s.kernel.open(nodes)
		}
	})
	if err == nil {
		err = r.hook("CreateContainer "+sb.id+" "+c.name, func(ctx context.Context, a *agentRun) error {
			ctr := &api.Container{Id: c.name, PodSandboxId: sb.id, Name: c.name, Env: edits.Env}
			if a.sim.mutant.admitAll {
				return nil
			}
			adjustment, _, err := a.Hooks.CreateContainer(ctx, sb.event(true), ctr)
			for _, hook := range adjustment.GetHooks().GetCreateRuntime() {
				edits.Hooks = append(edits.Hooks, &specs.Hook{Args: hook.Args})
			}
			return err
		})
	}
	readFile := os.ReadFile
	if err == nil && len(edits.Hooks) > 0 {
		end = sync.OnceFunc(end)
		sb.starting = append(sb.starting, c) // containerd lists a container from its creation on.
		readFile, err = r.waitInHook(sb, edits, end)
		had = s.kernel.in(sb.netns)
		created = time.Now()
	}
	takes := span{time.Millisecond, 30 * time.Millisecond}
	if s.chance(s.faults.starved) {
		takes = span{time.Second, time.Minute} // 15 seconds were measured on a loaded node
	}
	s.do(&call{process: p, key: fmt.Sprintf("start container %s of %s", c.name, sb.pod.name), takes: takes, effect: func() {
		end()
		sb.starting = slices.DeleteFunc(sb.starting, func(other *container) bool { return other == c })
		var read []v1beta1.Device
		if err == nil {
			read, err = readAll(edits.Mounts, readFile)
		}
		switch {
		case err != nil:
		case !sb.ready:
			err = errors.New("the sandbox has ended")
		case !s.mutant.noHook && r.otherSandbox(edits.Env, sb):
			err = errors.New("createRuntime hook: the claim's devices are in another sandbox")
		case !s.mutant.noHook && len(c.claims) > 0 && slices.ContainsFunc(had, func(v *vf) bool {
			return v.upset.After(created) && v.entered.After(v.upset) && v.netns == ""
		}):
			// The agent has tried to bring a lost VF back, has failed, and has closed the gate.
			err = errors.New("createRuntime hook: a device is lost")
		case !s.mutant.noGroups && !s.kernel.areNodesOf(nodes, edits.Env):
			err = errors.New("createRuntime hook: the IOMMU groups no longer belong to the claims' devices")
		default:
			c.started = true
			c.sandbox = sb
			c.opened = has
			sb.containers = append(sb.containers, c)
			s.checkStarted(c, had, read)
			return
		}
		c.refusals++
		s.note("  not started: %v", err)
	}})
	return err
}

// otherSandbox is the gate hook's check: whether a claim's devices are in a different sandbox than the container.
func (r *containerRuntime) otherSandbox(env []string, sb *sandbox) bool {
	return slices.ContainsFunc(cdi.MarkersIn(env), func(m cdi.Marker) bool { return m.Sandbox != sb.id })
}

// stop stops a sandbox.
func (r *containerRuntime) stop(sb *sandbox) error {
	s := r.sim
	p := r.process
	withNetNS := false
	end := r.begin("stop "+sb.id, func() { r.die(sb); withNetNS = s.chance(0.5) || r.keepsNetNS })
	_ = r.hook("StopPodSandbox "+sb.id, func(ctx context.Context, a *agentRun) error {
		return a.Hooks.StopPodSandbox(ctx, sb.event(withNetNS))
	})
	s.do(&call{process: p, key: sb.id + " is stopped", takes: span{time.Millisecond, 100 * time.Millisecond}, effect: func() {
		s.kernel.cniDel(sb)
		s.kernel.end(sb.netns)
		end()
	}})
	return nil
}

// forget removes a stopped sandbox.
func (r *containerRuntime) forget(sb *sandbox) error {
	s := r.sim
	p := r.process
	end := r.begin("remove "+sb.id, func() {})
	_ = r.hook("RemovePodSandbox "+sb.id, func(ctx context.Context, a *agentRun) error {
		return a.Hooks.RemovePodSandbox(ctx, sb.event(false))
	})
	s.do(&call{process: p, key: sb.id + " is removed", effect: func() { r.remove(sb); end() }})
	return nil
}

// connect synchronizes the agent, and sends it events from then on.
func (r *containerRuntime) connect(a *agentRun) bool {
	s := r.sim
	var pods []*api.PodSandbox
	var containers []*api.Container
	s.do(&call{process: a.process, key: "connect to the runtime", takes: span{time.Millisecond, 100 * time.Millisecond},
		ready: func() bool { return !r.off && !r.syncing && r.requests == 0 },
		effect: func() {
			r.syncing = true
			for _, sb := range r.sandboxes {
				if !sb.listed {
					continue
				}
				pods = append(pods, sb.event(true))
				for _, c := range slices.Concat(sb.containers, sb.starting) {
					containers = append(containers, &api.Container{Id: c.name, PodSandboxId: sb.id, Name: c.name})
				}
			}
		}})
	err := s.ask(a.process, a, "Synchronize", requestTimeout, func(ctx context.Context) error {
		_, err := a.Hooks.Synchronize(ctx, pods, containers)
		return err
	})
	connected := false
	s.do(&call{process: a.process, key: "connected to the runtime", effect: func() {
		r.syncing = false
		if err == nil && !r.off {
			connected = true
			r.plugin = a
		}
	}})
	return connected
}

// lose closes the connection.
func (r *containerRuntime) lose() {
	r.plugin = nil
}

func (sb *sandbox) String() string {
	var names []string
	for _, c := range sb.containers {
		names = append(names, c.name)
	}
	return fmt.Sprintf("%s of %s, ready %v, containers %s", sb.id, sb.pod.name, sb.ready, strings.Join(names, ","))
}
