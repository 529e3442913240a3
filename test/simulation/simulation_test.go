// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
)

const (
	// seedEnv selects a single seed and prints its whole trace. stepsEnv sets the total number of steps.
	seedEnv  = "NETWORKDRIVER_SIMULATION_SEED"
	stepsEnv = "NETWORKDRIVER_SIMULATION_STEPS"

	defaultSteps = 100_000
	// mutantSteps is the number of steps within which each mutant must be found. Some need a rare order of events.
	mutantSteps = 1_000_000
	// chaosSteps is the number of steps of each seed during which failures are injected.
	chaosSteps = 3000
	vfCount    = 5
	maxPods    = 7
	otherNodes = 2
	// restTime is how long the idle system may take to converge. The simulation checks convergence at intervals, and
	// several consecutive checks must pass.
	restTime      = 25 * time.Minute
	cleanInterval = 15 * time.Second
	cleanLooks    = 8
	// lastLines is how many lines of a failing seed's trace are shown.
	lastLines = 150
)

func hasUID(uid kubetypes.UID) func(resourceapi.ResourceClaimConsumerReference) bool {
	return func(r resourceapi.ResourceClaimConsumerReference) bool { return r.UID == uid }
}

// result is the outcome of one seed.
type result struct {
	seed    uint64
	steps   int
	failure string
	trace   []string
	// recovery is the time from the last injected failure until the system converged.
	recovery time.Duration
}

func TestSimulation(t *testing.T) {
	if seed := os.Getenv(seedEnv); seed != "" {
		n, err := strconv.ParseUint(seed, 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", seedEnv, err)
		}
		r := simulate(t, n, mutant{})
		t.Log(r.log(len(r.trace)))
		r.report(t)
		return
	}
	wanted := wantedSteps(t)
	steps := 0
	seeds := 0
	slowest := time.Duration(0)
	for seed := uint64(1); steps < wanted && !t.Failed(); seed++ {
		r := simulate(t, seed, mutant{})
		r.report(t)
		steps = steps + r.steps
		seeds = seeds + 1
		slowest = max(slowest, r.recovery)
	}
	t.Logf("%d steps of %d seeds; the longest recovery after the injected failures took %s", steps, seeds, slowest)
}

func wantedSteps(t *testing.T) int {
	steps := os.Getenv(stepsEnv)
	if steps == "" {
		return defaultSteps
	}
	n, err := strconv.Atoi(steps)
	if err != nil {
		t.Fatalf("%s: %v", stepsEnv, err)
	}
	return n
}

// report fails the test if the seed failed.
func (r result) report(t *testing.T) {
	t.Helper()
	if r.failure != "" {
		t.Errorf("%s\nseed %d after %d steps: %s\nalone: %s=%d, or make test-simulation SEED=%d", r.log(lastLines), r.seed, r.steps, r.failure, seedEnv,
			r.seed, r.seed)
	}
}

// log returns the end of the trace.
func (r result) log(lines int) string {
	return "\n" + strings.Join(r.trace[max(0, len(r.trace)-lines):], "\n")
}

// Running a seed twice gives the same trace.
func TestReplay(t *testing.T) {
	for seed := uint64(1); seed <= 3; seed++ {
		first, second := simulate(t, seed, mutant{}), simulate(t, seed, mutant{})
		for i, line := range first.trace {
			if i >= len(second.trace) || line != second.trace[i] {
				t.Errorf("seed %d: line %d is\n%s\nand the second time\n%s", seed, i, line, second.trace[min(i, len(second.trace)-1)])
				break
			}
		}
	}
}

// The simulation detects the removal of each of the driver's safeguards.
func TestMutants(t *testing.T) {
	// These mutants need a rare order of events, so their search begins at the seed that last had it. If the simulation
	// changes, the search goes on from there, and logs the new seed.
	firstSeeds := map[mutant]uint64{
		{freeInUse: true}: 50, {noGroups: true}: 56, {letGo: true}: 18, {forgetPF: true}: 28, {oldGroup: true}: 12,
		{anyLink: true}: 10, {noReprepareMarker: true}: 8,
	}
	for name, m := range map[string]mutant{
		"fault 1, no gate":                          {noCDI: true, noHook: true, admitAll: true},
		"a share of a PF is journaled as a VF":      {forgetPF: true},
		"claims are not reassigned":                 {noReassign: true},
		"drift is not detected":                     {blind: true},
		"the journal keeps nothing":                 {forgetful: true},
		"the lock is dropped before the release":    {letGo: true},
		"a claim that is never prepared again":      {noReprepareMarker: true},
		"a device taken out of a sandbox that runs": {freeInUse: true},
		"a journal that never commits":              {neverCommits: true},
		"a recreated link is moved unchecked":       {anyLink: true},
		"no hook before a container":                {noHook: true},
		"a taken address is allocated":              {takeTaken: true},
		"an address is returned before the link":    {returnFirst: true},
		"an address is journaled too late":          {noteLate: true},
		"leaked addresses are not released":         {keepAll: true},
		"metadata is not updated":                   {undescribed: true},
		"metadata is not removed":                   {keepFiles: true},
		"a driver that stays bound":                 {keepDriver: true},
		"a MAC address that is not restored":        {keepMAC: true},
		"a stale IOMMU group":                       {oldGroup: true},
		"gates that stay open":                      {openGates: true},
		"the IOMMU group of another device":         {noGroups: true},
		"a NIC whose addresses are forgotten":       {forgetOwn: true},
		"a share whose ID is forgotten":             {forgetShareID: true},
		"a VLAN link that outlives its links":       {endedIsFree: true},
		"a NIC as its CNI plugin leaves it":         {trustPlugin: true},
	} {
		t.Run(name, func(t *testing.T) {
			steps := 0
			for seed := max(firstSeeds[m], 1); steps < mutantSteps; seed++ {
				r := simulate(t, seed, m)
				steps += r.steps
				if r.failure != "" {
					t.Logf("found by seed %d at its step %d, %d in all: %s", seed, r.steps, steps, r.failure)
					return
				}
			}
			t.Errorf("not found in %d steps", steps)
		})
	}
}

// stateDir returns a directory on tmpfs if possible, because the journal syncs each of its thousands of writes.
func stateDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "simulation-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// newSim creates an idle node.
func newSim(seed uint64, dir string, m mutant) *sim {
	s := &sim{
		seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), start: time.Now(), wake: make(chan struct{}, 1),
		world: newProcess("world"), dir: dir, mutant: m, bootID: "boot-1",
	}
	s.kernel = newKernel(s, vfCount)
	s.api = newAPIServer(s)
	s.runtime = &containerRuntime{sim: s, process: newProcess("runtime")}
	return s
}

// simulate runs one seed. It injects failures for some thousand steps, lets the system converge, and deletes all pods.
func simulate(t *testing.T, seed uint64, m mutant) (r result) {
	// Go's choice among runnable goroutines depends on the load of the process, so it must not affect the result.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	runtime.GC()
	dir := filepath.Join(stateDir(t), strconv.FormatUint(seed, 10))
	synctest.Test(t, func(t *testing.T) {
		s := newSim(seed, dir, m)
		if m == (mutant{}) { // A mutant has to be found within a number of steps.
			s.marks = &marks{inPods: map[string]int{}}
			go s.changeMarks()
		}
		s.begin()
		s.run(func() bool { return s.steps >= chaosSteps })
		s.rest()
		recovery := s.converge("while pods run")
		s.endAll()
		s.converge("after all pods have terminated")
		s.shutdown()
		r = result{seed, s.steps, s.failure, s.trace, recovery}
	})
	return r
}

// begin starts all processes and the workload.
func (s *sim) begin() {
	s.startAgent()
	s.startKubelet(map[kubetypes.UID]*claimInfo{})
	go s.controlPlane()
	go s.workload()
	for i := range otherNodes {
		n := newOtherNode(s, fmt.Sprint("node", i+2))
		s.others = append(s.others, n)
		n.start()
	}
	go s.chaos()
	if s.hasPF() {
		go s.changePool()
	}
}

// converge advances time until there have been no violations for a while. It returns how long that took.
func (s *sim) converge(when string) (took time.Duration) {
	begin := time.Now()
	for clean := 0; clean < cleanLooks && s.failure == ""; {
		next := time.Now().Add(cleanInterval)
		s.run(func() bool { return !time.Now().Before(next) })
		violations := s.violations()
		switch {
		case len(violations) == 0:
			clean++
		case time.Since(begin) > restTime:
			s.fail("the system never converged, %s:\n  %s", when, strings.Join(violations, "\n  "))
		default:
			clean = 0
			took = time.Since(begin)
		}
	}
	return took
}

// endAll deletes all pods.
func (s *sim) endAll() {
	for _, p := range s.api.sortedPods() {
		s.api.delete(p, false)
	}
}

// shutdown stops all goroutines.
func (s *sim) shutdown() {
	processes := []*process{s.kubelet.process, s.runtime.process, s.world}
	if s.agent != nil {
		processes = append(processes, s.agent.process)
	}
	for _, n := range s.others {
		if n.agent != nil {
			processes = append(processes, n.agent)
		}
	}
	s.condemn(processes...)
	for _, p := range processes {
		p.cancel()
	}
	for range 100 {
		synctest.Wait()
		s.admit()
	}
	time.Sleep(time.Hour) // timers of the driver's libraries
}
