// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/nri"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/gatehook"
)

// restarts reports whether a pod's containers may wait in the gate hook. The other pods have restartPolicy Never.
func (s *sim) restarts(pod string) bool {
	return s.seed%4 != 0 && s.mutant == (mutant{}) && !strings.Contains(pod, "job")
}

// hookedGate accesses the gate's files as an agent with a gate hook does. The agent's own gate has no hook, because
// that would need real network namespaces.
func (s *sim) hookedGate() *cdi.Files {
	return cdi.NewFiles(cdi.Params{
		Logger: slog.New(slog.DiscardHandler), Dir: s.cdiDir(), Driver: driverName, Hook: must(os.Executable()),
		GateDir: s.cdiDir(),
	})
}

func (w *simNode) OpenEarly(g cdi.Gate) error {
	return w.file("open early the gate of "+string(g.Claim), func() error {
		w.Gate.CloseGate(g.Claim)
		return w.sim.hookedGate().OpenEarly(g)
	})
}

func (w *simNode) WaitingHook(claim kubetypes.UID) *specs.Hook { return w.Gate.WaitingHook(claim) }

// waitInHook mounts a container's files, and then holds the container back until its gates are open, as runc and the
// gate hook do. It returns a reader of the mounted files, which does not see a file that was replaced meanwhile.
func (r *containerRuntime) waitInHook(sb *sandbox, edits specs.ContainerEdits, endRequest func(),
) (readFile func(string) ([]byte, error), err error) {
	s := r.sim
	gate := r.sim.hookedGate()
	mounted := map[string]string{}
	s.do(&call{process: r.process, key: "mount in " + sb.id, effect: func() {
		endRequest()
		for _, m := range edits.Mounts {
			mounted[m.HostPath] = filepath.Join(s.pluginDir(), s.name("mount"))
			err = errors.Join(err, os.Link(m.HostPath, mounted[m.HostPath]))
		}
	}})
	open := func() bool {
		return s.interfaceMutant.hookPasses || !slices.ContainsFunc(edits.Hooks, func(h *specs.Hook) bool {
			return !gate.WasOpened(kubetypes.UID(strings.TrimSuffix(filepath.Base(h.Args[1]), gatehook.Suffix)), sb.id)
		})
	}
	for began, passed := time.Now(), false; err == nil && !passed; {
		delay := max(time.Since(began)/10, 100*time.Millisecond)
		s.do(&call{process: r.process, key: "gate hook in " + sb.id, poll: true, takes: span{delay, delay}, effect: func() {
			passed = open()
			if !passed && time.Since(began) > 45*time.Second {
				err = errors.New("createRuntime hook: the devices are in no pod")
			}
		}})
	}
	return func(path string) ([]byte, error) { return os.ReadFile(mounted[path]) }, err
}

// lockUse measures how long one run of the agent holds the runtime's lock.
type lockUse struct {
	// excess is the most by which the hooks have exceeded a quarter of a period that ends with the last hook.
	excess time.Duration
	ended  time.Time
}

func (u *lockUse) add(began time.Time) {
	u.excess = max(u.excess-began.Sub(u.ended)/4, 0) + time.Since(began)*3/4
	u.ended = time.Now()
}

// checkLockUse checks that the hooks of all pods together take at most one hook's time plus a quarter of any period.
func (s *sim) checkLockUse() {
	if a := s.agent; a != nil && a.lockUse.excess > nri.HookTimeout+time.Millisecond {
		s.fail("the hooks have held the runtime's lock for %s more than a quarter of the time", a.lockUse.excess)
	}
}

// startTime starts and deletes pods without a claim, in turn. It returns their total time from sandbox to containers.
func (s *sim) startTime(pods int) (total time.Duration) {
	for range pods {
		p := s.api.newPod(s.name("plain"), nil)
		s.within(time.Minute, "kubelet sees the pod", func() bool { return s.kubelet.workers[p.uid] != nil })
		began := time.Now()
		s.within(time.Minute, "a pod without a claim starts", func() bool { return !s.kubelet.fallen(p) })
		total += time.Since(began)
		s.api.delete(p, false)
	}
	return total
}

// createWaitingPods stops the DHCP server, and creates 20 pods that need it.
func (s *sim) createWaitingPods() {
	s.dhcp.down = true
	s.api.networks[0].Spec.Subnets[0].Ranges = nil // each pod needs an IPv6 address too
	for range 10 {
		s.networkPod(s.name("job"), 1)
		s.networkPod(s.name("app"), 1)
	}
}

// waitWithoutSandbox kills the agent while pods wait for a DHCP server. The runtime must not learn of those pods.
func waitWithoutSandbox(s *sim) {
	s.createWaitingPods()
	s.within(time.Minute, "the devices ask for a server", func() bool { return len(s.kernel.in(temporary)) >= 10 })
	s.killAgent()
	s.startAgent()
	s.runFor(3*time.Minute, func() bool { return len(s.runtime.sandboxes) > 0 })
	if len(s.runtime.sandboxes) > 0 {
		s.fail("a waiting pod has a sandbox: %v", s.runtime.sandboxes)
	}
	s.dhcp.down = false
	s.converge("after the server is back")
}

// startBesideWaitingPods starts pods without a claim beside 20 pods that wait for DHCP, and then beside running ones.
func startBesideWaitingPods(s *sim) {
	s.dhcp.spanningTree = true
	s.createWaitingPods()
	waiting := s.startTime(60) // spans the first attempts and their retries
	if n := len(s.runtime.sandboxes); n < 20 {
		s.fail("only %d pods are waiting", n)
	}
	s.dhcp.down = false
	s.converge("after the server is back")
	if running := s.startTime(60); waiting > running*3/2 {
		s.fail("pods without a claim took %s beside waiting pods, and %s beside running ones", waiting, running)
	}
}

// startAfterSlowAttach starts pods whose attach takes 5 seconds, with either kind of container first.
func startAfterSlowAttach(s *sim) {
	s.kernel.moveTime = 5 * time.Second
	for _, name := range []string{"app", "sidecar-first", "job"} {
		p := s.api.newPod(name, nil, 1)
		if name == "sidecar-first" {
			slices.Reverse(p.containers)
		}
		s.within(time.Minute, "the attach ends", func() bool {
			sb := s.kubelet.ready(p)
			if sb != nil && len(sb.containers) > 0 && len(s.kernel.in(sb.netns)) == 0 {
				s.fail("a container of pod %s has started early", name)
			}
			return sb != nil && s.agent.Manager.Executor.InPlace(p.uid, sb.id)
		})
		if name != "job" {
			s.within(time.Second, "the containers start", func() bool { return !s.kubelet.fallen(p) })
		}
		if refused := p.containers[0].refusals+p.containers[1].refusals > 0; refused != (name == "job") {
			s.fail("pod %s: a container was refused: %v", name, refused)
		}
	}
}
