// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/pkg/concurrency"
)

const (
	defaultSeeds = 6
	roundsOfSeed = 4
	maxFailures  = 3
	// maxWait is how long a check may fail. Only a failing test waits that long.
	maxWait = time.Minute
)

// model is what the administrator and the tenants have done to a cluster. It also plays the roles of the scheduler, the
// controller manager and the agents.
type model struct {
	cluster
	t *testing.T
	// root outlives the seeds, as the operator does.
	root   *testing.T
	random *rand.Rand

	// mirror and events make polling cheap.
	mirror client.Reader
	events *eventLog
	nudged time.Time

	stopOperator func()
	policies     bool
	// versions counts the writes of NADs, and makes each of them a new generation.
	versions int

	// labels are keyed by namespace. classes holds, by parent, the namespaces for which its class is published.
	labels  map[string]map[string]string
	classes map[string]string
	nads    map[client.ObjectKey]nadSpec
	// stored has the API server's answer to the last write of each NAD.
	stored map[client.ObjectKey]*unstructured.Unstructured
	// networks and templates are those that the administrator has applied.
	networks  map[string]*appliedNetwork
	templates map[client.ObjectKey]*appliedTemplate
	// inGit has the networks of model_classes_test.go.
	inGit   map[string]*network
	nodes   map[string]bool
	tainted map[string]bool
	pods    []*runningPod

	// members, rules and shared belong to the single steps of model_steps_test.go.
	members []*member
	rules   map[client.ObjectKey]policySpec
	shared  *v2alpha1.CiliumNetworkDriverNodeConfig
}

// TestAPIModel changes a cluster in random order, and checks the invariants of model_checks_test.go whenever the
// operator has come to rest. A seed determines the changes, but not how the operator's work interleaves with them.
func TestAPIModel(t *testing.T) {
	first := numberFromEnv(t, "NETWORKDRIVER_MODEL_SEED", 1)
	seeds := numberFromEnv(t, "NETWORKDRIVER_MODEL_SEEDS", defaultSeeds)
	m := newModel(t)
	if first == 1 {
		m.runExamples(t)
	}
	for seed, failures := first, 0; seed < first+seeds && failures < maxFailures; seed++ {
		if !t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { m.start(t, seed); m.runSeed() }) {
			failures++
		}
	}
}

func numberFromEnv(t *testing.T, name string, fallback int) int {
	number, err := strconv.Atoi(cmp.Or(os.Getenv(name), strconv.Itoa(fallback)))
	require.NoError(t, err, name)
	return number
}

func newModel(t *testing.T) *model {
	m := &model{
		cluster: startLiveCluster(t, "nads=live"), t: t, root: t, labels: map[string]map[string]string{},
		classes: map[string]string{}, nads: map[client.ObjectKey]nadSpec{}, networks: map[string]*appliedNetwork{},
		templates: map[client.ObjectKey]*appliedTemplate{}, nodes: map[string]bool{}, tainted: map[string]bool{},
		stored: map[client.ObjectKey]*unstructured.Unstructured{}, rules: map[client.ObjectKey]policySpec{},
		inGit: map[string]*network{},
	}
	m.installPolicies()
	m.installCommandNode()
	m.watch()
	t.Cleanup(m.pauseOperator)
	for _, name := range append(tenants[1:], sentinel.Namespace) {
		m.create(namespaceNamed(name))
	}
	m.label(sentinel.Namespace, map[string]string{"nads": "live"})
	m.create(classOf(sentinelParent, sentinel.Namespace))
	m.create(nadSpec{parent: sentinelParent}.object(sentinel, 0))
	return m
}

// start gives a test the same cluster, whatever the earlier ones have done.
func (m *model) start(t *testing.T, seed int) {
	m.t = t
	m.random = rand.New(rand.NewPCG(uint64(seed), 0))
	m.clear()
	for _, node := range nodeNames {
		m.setNode(node, true)
		m.setTaint(node, false)
	}
	for _, namespace := range tenants {
		m.label(namespace, map[string]string{"nads": "live"})
	}
	for _, parent := range parentNames {
		m.publish(parent, "*")
	}
	m.setPolicies(seed/4%4 != 0) // A restart is expensive, so four seeds in a row have the same setting.
}

// runSeed makes random changes, first in bursts that race with the operator, and then in single steps.
func (m *model) runSeed() {
	for range roundsOfSeed {
		for range 2 + m.random.IntN(4) {
			m.change()
			m.syncNetwork()
		}
		s := m.rest()
		for range m.random.IntN(3) {
			m.startPod(s)
		}
	}
	m.runSteps()
	m.compareWithEmptyCluster()
}

func (m *model) setPolicies(enabled bool) {
	if enabled != m.policies {
		m.t.Log("policies:", enabled)
		m.pauseOperator()
		m.policies = enabled
	}
	m.resumeOperator()
}

func (m *model) pauseOperator() {
	if m.stopOperator != nil {
		m.stopOperator()
		m.stopOperator = nil
	}
}

// resumeOperator starts the operator unless it is running.
func (m *model) resumeOperator() {
	if m.stopOperator != nil {
		return
	}
	flags := apitest.OperatorConfig()
	flags.NetworkDriverWriteQPS = 1000
	flags.NetworkDriverWriteBurst = 1000
	flags.LeaderElectionLeaseDuration = time.Minute
	flags.LeaderElectionRenewDeadline = 50 * time.Second
	flags.LeaderElectionRetryPeriod = 10 * time.Second
	flags.NetworkDriverAddressGracePeriod = time.Second
	m.stopOperator = m.runControllers(m.root, flags, m.policies)
}

// until repeats an attempt until it succeeds.
func (m *model) until(attempt func() error) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), maxWait)
	defer cancel()
	delays := concurrency.NewBackoff(10*time.Millisecond, 200*time.Millisecond)
	for err := attempt(); err != nil; err = attempt() {
		if delays.Wait(ctx) != nil {
			m.t.Fatal(err)
		}
	}
}

// rest waits until all checks hold and the operator has nothing left to do, and returns that state.
func (m *model) rest() (s *snapshot) {
	m.t.Helper()
	m.resumeOperator()
	m.until(func() error {
		// The checks come first, so that they show whether the operator reacts without the sentinel's help.
		s = m.read(m.mirror)
		if err := errors.Join(m.check(s)...); err != nil {
			return fmt.Errorf("%w\nThe cluster has:\n%s", err, s)
		}
		m.editSentinel()
		if after := m.read(m.Client); after.String() != s.String() {
			return fmt.Errorf("the operator keeps changing the cluster, from:\n%s\nto:\n%s", s, after)
		}
		return nil
	})
	return s
}

// editSentinel waits until the operator has converted a NAD that is newer than all other changes.
func (m *model) editSentinel() {
	m.versions++
	nad := nadSpec{parent: sentinelParent, mtu: 1000 + m.versions%8000}.object(sentinel, 0)
	m.replaceNAD(nad)
	m.until(func() error {
		if m.verdictOf(nad).reason != "Converted" {
			return errors.New("the operator does not convert the sentinel")
		}
		return nil
	})
}

// clear deletes all pods, NADs, classes, templates and networks.
func (m *model) clear() {
	m.clearSteps()
	m.stopPods(func(*runningPod) bool { return true })
	for key := range m.nads {
		m.deleteNAD(key)
	}
	for name := range m.inGit {
		m.pruneNetwork(name)
	}
	for parent := range m.classes {
		m.delete(classOf(parent, ""))
	}
	s := m.read(m.Client)
	for _, template := range s.templates {
		m.setFinalizers(template)
		m.delete(template)
	}
	for _, network := range s.networks {
		m.delete(network)
	}
	m.events.clear()
	clear(m.classes)
	clear(m.networks)
	clear(m.templates)
}

// compareWithEmptyCluster checks that the present objects give the same result if they are applied in another order.
func (m *model) compareWithEmptyCluster() {
	s := m.forgetHistory()
	want := s.result()
	nads := maps.Clone(m.nads)
	m.t.Log("Applying the final objects to an empty cluster")
	var steps, refused []func()
	for _, key := range sortedKeys(nads) {
		// Of two NADs that overlap, the one that took effect first stays in effect.
		if put := func() { m.putNAD(key, nads[key]) }; isLive(s.templates[key]) {
			steps = append(steps, put)
		} else {
			refused = append(refused, put)
		}
	}
	for _, parent := range slices.Sorted(maps.Keys(m.classes)) {
		namespaces := m.classes[parent]
		steps = append(steps, func() { m.publish(parent, namespaces) })
	}
	for _, name := range slices.Sorted(maps.Keys(m.networks)) {
		steps = append(steps, func() { m.applyNetwork(s.networks[name]) })
	}
	for _, name := range slices.Sorted(maps.Keys(m.inGit)) {
		spec := m.inGit[name].Spec
		steps = append(steps, func() { m.applyFromGit(name, spec) })
	}
	for _, key := range sortedKeys(m.templates) {
		template := s.templates[key]
		source := m.templates[key].source
		if template != nil && !isLive(template) {
			steps = append(steps, func() { m.applyTemplate(template, source) })
		}
	}
	m.clear()
	m.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	for _, stage := range [][]func(){steps, refused} {
		for _, step := range stage {
			step()
		}
		if len(stage) > 0 {
			s = m.rest()
		}
	}
	require.Equal(m.t, want, s.result(), "the result depends on the order of events")
}

// forgetHistory removes what is meant to depend on the past: the addresses of running pods, the newer of two networks
// that the administrator has made overlap, a NAD that was in effect before a network got its name, and the
// previous version of a refused NAD.
func (m *model) forgetHistory() *snapshot {
	m.stopPods(func(*runningPod) bool { return true })
	s := m.read(m.Client)
	for _, name := range slices.Sorted(maps.Keys(m.networks)) {
		for other := range m.networks {
			if losesTo(s.networks[name], s.networks[other]) {
				m.deleteNetwork(name)
				break
			}
		}
	}
	s = m.rest()
	hasChanged := false
	for _, key := range sortedKeys(m.nads) {
		if m.hasNamesake(s, key) {
			m.deleteNAD(key)
			s = m.rest()
		}
	}
	for _, key := range sortedKeys(s.templates) {
		if isLive(s.templates[key]) && s.verdicts[key].reason != "Converted" {
			m.t.Log("delete the previous version of", key)
			m.delete(s.templates[key])
			hasChanged = true
		}
	}
	if hasChanged {
		s = m.rest()
	}
	return s
}

func isLive(template *resourceapi.ResourceClaimTemplate) bool {
	return template != nil && template.Labels[v2alpha1.LiveNADLabel] == "true"
}

func sortedKeys[T any](objects map[client.ObjectKey]T) []client.ObjectKey {
	return slices.SortedFunc(maps.Keys(objects), func(a, b client.ObjectKey) int {
		return strings.Compare(a.String(), b.String())
	})
}

// create retries, because admission can still see a namespace as terminating after it was recreated.
func (m *model) create(object client.Object) {
	m.t.Helper()
	m.until(func() error { return m.Create(m.t.Context(), object) })
}

func (m *model) delete(object client.Object) {
	m.t.Helper()
	require.NoError(m.t, client.IgnoreNotFound(m.Delete(m.t.Context(), object, client.GracePeriodSeconds(0))))
}

func pick[T any](m *model, from ...T) T { return from[m.random.IntN(len(from))] }
