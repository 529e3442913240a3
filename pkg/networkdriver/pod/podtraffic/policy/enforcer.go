// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package policy keeps the rules of the node's pod interfaces in line with their MultiNetworkPolicies. It runs no loop
// that changes a pod: the [Enforcer] is a rule, which the executor applies.
//
// It watches the CRD of MultiNetworkPolicy. While that exists, it also watches the namespaces that have a pod on a
// network on this node, or with [Enforcer.Audits] a pod with any device.
package policy

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// watchTimeout is how long a caller waits for the watches to catch up.
	watchTimeout = 10 * time.Second
	// linger keeps the state of a pod without rows for longer than its Prepare can take.
	linger = time.Minute
)

var errNotRead = problem.Errorf("the agent has not read the pod, its namespace's policies and their peer sets yet").
	Fix("if this lasts, check the API server and the agent's log")

// Firewall changes the rules in pods. [firewall.Kernel] implements it.
type Firewall interface {
	Install(netns string, table firewall.Table) (firewall.Generation, error)
	Remove(netns string, table firewall.Table) error
	Generation(netns string) (firewall.Generation, error)
	Master(netns string, index int) (firewall.Master, error)
}

// Enforcer computes and installs the rules of interfaces. Set all exported fields before the first call.
type Enforcer struct {
	Logger   *slog.Logger
	API      dynamic.Interface
	Firewall Firewall
	// Pod describes a pod of this node from memory, and how its containers could bypass rules.
	Pod func(kubetypes.UID) (pod netpolicy.Pod, bypass netpolicy.Bypass, known bool)
	// Changed reports that interfaces in a namespace may be [Enforcer.Outdated]. "" stands for all namespaces.
	Changed func(namespace string)
	// Audits makes the enforcer report the policies that are meant for a device without a network.
	Audits bool

	// installing is keyed by network namespace, and the others by namespace.
	installing, turns, listing concurrency.KeyLocks[string]
	compiled                   compiledRules

	mu         sync.Mutex // guards the fields below
	crd        *crdWatch
	watches    map[string]*namespaceWatch
	interfaces map[key]memory
	// isClosed keeps a late call from starting a watch that nobody would stop.
	isClosed bool
}

type key struct {
	pod    kubetypes.UID
	device string
}

func keyOf(row *tables.DRAAllocation) key { return key{row.PodUID, row.DeviceName} }

// memory is what the enforcer remembers about an interface.
type memory struct {
	usedAt time.Time
	// cleared has the addresses that no peer set lists for another pod.
	cleared []netip.Addr
	// isBare is true if the pod is known to have no rules for the interface.
	isBare bool
	// isPort is true if a scan has found the interface in a bridge. Scans look only while that is not filtered.
	isPort bool
	// The fields below describe the last successful call of enforce. generation is 0 if the rules may be damaged.
	input input
	table firewall.Table
	// rules keeps the shared rules of table in the cache.
	rules      *compiled
	bridge     bridgeState
	raw        rawState
	state      tables.PolicyState
	generation firewall.Generation
}

// input is everything that the rules of an interface depend on.
type input struct {
	pod    netpolicy.Pod
	bypass netpolicy.Bypass
	// gap describes a policy that is meant for the interface but has no effect.
	gap string
	// isFiltered is false if the interface needs no rules. The fields below are then zero.
	isFiltered bool
	netns      string
	// table lacks the rules, and rules is their key.
	table    firewall.Table
	rules    string
	mode     string
	held     bool
	spoofing string
	// link is zero until the interface is complete.
	link link
	// hasGuest is true if the pod is known to bridge the interface.
	hasGuest bool
}

func (e *Enforcer) recall(row *tables.DRAAllocation) memory {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.interfaces[keyOf(row)]
}

func (e *Enforcer) remember(row *tables.DRAAllocation, edit func(*memory)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.interfaces == nil {
		e.interfaces = map[key]memory{}
	}
	m := e.interfaces[keyOf(row)]
	m.usedAt = time.Now()
	edit(&m)
	e.interfaces[keyOf(row)] = m
}

// Start begins to watch the CRD, so that the first pod need not wait for that.
func (e *Enforcer) Start() {
	e.mu.Lock()
	e.isClosed = false
	e.mu.Unlock()
	e.crdState()
}

func (e *Enforcer) crdState() crdState {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.isClosed {
		return crdUnknown
	}
	if e.crd == nil {
		e.crd = watchCRD(e.Logger, e.API, func() { e.Changed(metav1.NamespaceAll) })
	}
	return crdState(e.crd.state.Load())
}

// watch returns the watch of a namespace, which it starts in the background if necessary. The watch is nil unless the
// CRD exists. listed is false while the namespace's policies are unknown.
func (e *Enforcer) watch(namespace string) (w *namespaceWatch, listed bool) {
	if state := e.crdState(); state != crdServed {
		return nil, state == crdAbsent
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.watches == nil {
		e.watches = map[string]*namespaceWatch{}
	}
	if e.watches[namespace] == nil {
		e.watches[namespace] = watchNamespace(e.Logger, e.API, namespace, func() { e.Changed(namespace) })
	}
	w = e.watches[namespace]
	w.usedAt = time.Now()
	return w, w.listed()
}

func await(ctx context.Context, done func() bool) error {
	check := func(context.Context) (bool, error) { return done(), nil }
	if wait.PollUntilContextTimeout(ctx, 5*time.Millisecond, watchTimeout, true, check) != nil {
		return errNotRead
	}
	return nil
}

// Permit checks a device that is about to be prepared. After it succeeds, the attach applies every policy that existed
// when Permit was called, even if a watch was lagging.
func (e *Enforcer) Permit(ctx context.Context, row *tables.DRAAllocation) error {
	if !isCovered(row) {
		return nil
	}
	var bypass netpolicy.Bypass
	err := e.catchUp(ctx, row.ClaimNamespace)
	if err == nil && modeOf(row) == v2alpha1.PolicyStrict {
		err = await(ctx, func() (known bool) { _, bypass, known = e.Pod(row.PodUID); return known })
	}
	if err != nil {
		return fmt.Errorf("read the policies of network %s: %w", row.Config.Network, err)
	}
	cause := deviceBypass(row)
	if cause == "" {
		cause = bypass.Cause
	}
	return netpolicy.CheckStrict(row.Config.Network, row.Enforcement(), cause)
}

// catchUp waits until the watch of a namespace has its current policies. Without the CRD, it makes no request.
func (e *Enforcer) catchUp(ctx context.Context, namespace string) error {
	if err := await(ctx, func() bool { return e.crdState() != crdUnknown }); err != nil {
		return err
	}
	w, _ := e.watch(namespace)
	if w == nil {
		return nil
	}
	// A tenant decides the size of the list, so its pods make one at a time, and share each that began after they asked.
	asked := time.Now()
	unlock, err := e.listing.Lock(ctx, namespace)
	if err != nil {
		return err
	}
	defer unlock()
	if w.currentAt.After(asked) {
		return nil
	}
	before := w.policies.currentVersion()
	began := time.Now()
	current, err := e.API.Resource(netpolicy.Resource).Namespace(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return client.Unanswered(err)
	}
	if err := await(ctx, func() bool { return w.listed() && w.policies.reflects(current, before) }); err != nil {
		return err
	}
	w.currentAt = began
	return nil
}

// isCovered reports whether policies can apply to the device.
func isCovered(row *tables.DRAAllocation) bool { return row.Config.Joined != nil }

func canHaveRules(row *tables.DRAAllocation) bool { return isCovered(row) && hasLink(row) }

func modeOf(row *tables.DRAAllocation) string {
	return ptr.Deref(row.Enforcement(), v2alpha1.PolicyEnforcement{}).Mode
}

// asksForRules reports whether the device gets rules even while no policy names its network. The operator's networks
// have spec.policy only to list their definitions.
func asksForRules(row *tables.DRAAllocation, hasCRD bool) bool {
	if modeOf(row) != "" {
		return true
	}
	return hasCRD && row.Enforcement() != nil && !multus.IsLiveNetworkName(row.Config.Network)
}

func hasLink(row *tables.DRAAllocation) bool {
	return row.Config.Driver == "" && !row.PreparedDevice.Link().IsZero()
}

func deviceBypass(row *tables.DRAAllocation) string {
	return devicefit.PolicyBypass(row.Config, devicefit.Facts{IsBoundToUserspace: !hasLink(row)})
}

// fetch gets from the API server what enforce needs for the interface. It makes no request if nothing is missing.
func (e *Enforcer) fetch(ctx context.Context, i podinterface.Interface) error {
	row := i.Stored()
	if err := await(ctx, func() bool { _, _, complete := e.inputOf("", i); return complete }); err != nil {
		return err
	}
	cleared, err := e.clearedOf(ctx, i)
	if err != nil {
		return err
	}
	e.remember(row, func(m *memory) {
		m.cleared = cleared
		m.isBare = m.isBare || row.Attachment == nil && !m.input.isFiltered // The device has yet to enter its pod.
	})
	return nil
}

func addressesOf(i podinterface.Interface) (addrs []netip.Addr) {
	if network := i.Config().InPod(); network != nil {
		for _, prefix := range slices.Concat(network.Addresses, i.Config().AdvertisedIn(i.Stored().Attachment)) {
			addrs = append(addrs, prefix.Addr())
		}
	}
	if link := i.Link(); link != nil && i.Config().KeepAddresses {
		for _, text := range link.IPs {
			if prefix, err := netip.ParsePrefix(text); err == nil && prefix.Addr().IsGlobalUnicast() {
				addrs = append(addrs, prefix.Addr())
			}
		}
	}
	return addrs
}

func (e *Enforcer) inputOf(netns string, i podinterface.Interface) (in input, _ selection, complete bool) {
	row := i.Stored()
	w, listed := e.watch(row.ClaimNamespace)
	if !listed || w == nil && modeOf(row) == "" {
		return input{}, selection{}, listed
	}
	last := e.recall(row)
	known := false
	in.pod, in.bypass, known = e.Pod(row.PodUID)
	if !known && (last.input.isFiltered || last.input.pod.Labels != nil) {
		in.pod = last.input.pod
		in.bypass = last.input.bypass
		known = true // a force-deleted pod may still run
	}
	selected := w.selectFor(row, in.pod)
	in.gap = w.gap(row, in.pod)
	// The addresses that a NIC keeps are known only after its move.
	in.held = w != nil && (row.Config.KeepAddresses && i.Revision() == podinterface.Revision{} || !last.hasCleared(i))
	if !in.held && !asksForRules(row, w != nil) && len(selected.scope.Policies) == 0 {
		return in, selected, true
	}
	in.isFiltered = true
	in.netns = netns
	in.link = linkOf(i)
	in.rules = selected.key
	in.mode = modeOf(row)
	in.table = firewall.Table{
		Name: TableName(i), Interface: i.Name(), Addresses: addressesOf(i), InVRF: row.Config.LinkSettings().VRF.Name != "",
		CheckSource: in.mode == v2alpha1.PolicyStrict, Routers: linkLocalRouters(i.Config()), UsesDHCP: i.Config().UsesDHCP(),
	}
	for _, address := range row.ServiceAddresses.Prefixes() { // They have no former pod, so they need no clearance.
		in.table.Addresses = append(in.table.Addresses, address.Addr())
	}
	if i.IsBond() {
		for _, member := range i.Members {
			in.table.Members = append(in.table.Members, member.Config.LinkName())
		}
	}
	if in.mode == "" {
		in.spoofing = spoofingOf(row)
	}
	in.hasGuest = netpolicy.VMOf(in.pod) != "" || last.isPort
	return in, selected, known
}

// TableName names the interface's tables. It stays the same if an interface is renamed in its pod,
// provided that the claim has named it.
func TableName(i podinterface.Interface) string {
	return cmp.Or(i.Config().BondName(), i.Config().LinkName(), i.Name())
}

// areRulesOutdated reports whether an interface in a pod needs fetch and enforce. It reads only memory.
func (e *Enforcer) areRulesOutdated(i podinterface.Interface) bool {
	in, _, complete := e.inputOf(i.Link().NetNS, i)
	last := e.recall(i.Stored())
	switch {
	case !complete, in.held, last.state != i.Stored().Policy, !reflect.DeepEqual(in, last.input):
		return true
	case in.isFiltered:
		return last.generation == 0 || last.bridge.retry
	}
	return !last.isBare
}

// awaitTurn lets the interfaces of a namespace compile and install large rules one at a time. One tenant's policy then
// takes at most one CPU and the memory of one transaction. Call done after enforce.
func (e *Enforcer) awaitTurn(ctx context.Context, i podinterface.Interface) (done func(), _ error) {
	in, selected, complete := e.inputOf("", i)
	if !complete || !in.isFiltered || selected.size <= largeRules {
		return func() {}, nil
	}
	unlock, err := e.turns.Lock(ctx, i.Stored().ClaimNamespace)
	if err != nil {
		return nil, fmt.Errorf("wait for the rules of the namespace's other pods: %w", err)
	}
	rules := e.compiled.of(selected) // enforce then holds the claim's lock for less time.
	return func() { unlock(); runtime.KeepAlive(rules) }, nil
}

// enforce installs the rules of an interface, which need not be in the network namespace yet. Once it is there, they
// also cover bridged frames. enforce never waits for the API server. After an error, the former rules stay. The caller
// must hold the lock of the interface's claim.
func (e *Enforcer) enforce(netns string, i podinterface.Interface) (tables.PolicyState, error) {
	row := i.Stored()
	in, selected, complete := e.inputOf(netns, i)
	if !complete {
		return tables.PolicyState{}, errNotRead
	}
	if !in.isFiltered {
		return e.leaveOpen(netns, i, in)
	}
	table := in.table
	rules := e.compiled.of(selected)
	found := findings{input: in, table: &table, refusal: rules.refusal, policies: selected.policies}
	if cause := deviceBypass(row); cause != "" {
		found.bypass = netpolicy.Bypass{Cause: cause}
	}
	table.Rules = rules.Rules
	if in.held {
		table.Rules = netpolicy.Rules{{Isolated: true}, {Isolated: true}}
	}
	if netpolicy.VMOf(in.pod) != "" {
		table.Index = in.link.index // KubeVirt renames the link
	}
	// The interfaces of a pod can belong to different claims, but they share the generation.
	unlock, _ := e.installing.Lock(context.Background(), netns) // only a context can make it fail
	defer unlock()
	last := e.recall(row)
	generation, err := e.Firewall.Generation(netns)
	if generation != last.generation || netns != last.input.netns {
		last.table = firewall.Table{}
		last.bridge = bridgeState{}
		last.raw = rawState{isAbsent: last.isBare || last.raw.isAbsent}
	}
	install := func(wanted, present firewall.Table) error {
		if reflect.DeepEqual(wanted, present) {
			return nil
		}
		next, err := e.Firewall.Install(netns, wanted)
		if err == nil {
			e.installed(netns, generation, next)
			generation = next
		}
		return err
	}
	if err == nil {
		err = install(table, last.table)
	}
	if err == nil && in.link != (link{}) {
		found.bridge, err = e.coverBridge(in, table, last.bridge, install)
	}
	found.raw = last.raw
	if err == nil && in.link != (link{}) {
		found.raw, err = e.coverRaw(in, table, last.raw, install)
	}
	if err != nil {
		e.remember(row, func(m *memory) {
			m.generation = 0
			m.isBare = false
			m.raw = rawState{}
		})
		return tables.PolicyState{}, err
	}
	state := found.state()
	e.remember(row, func(m *memory) {
		m.input = in
		m.table = table
		m.bridge = found.bridge
		m.state = state
		m.generation = generation
		m.rules = rules
		m.raw = found.raw
		m.isBare = false
	})
	return state, nil
}

// leaveOpen deletes the rules of an interface that needs none. They may be from a previous run of the agent.
func (e *Enforcer) leaveOpen(netns string, i podinterface.Interface, in input) (tables.PolicyState, error) {
	if !e.recall(i.Stored()).isBare {
		for _, layer := range []firewall.Layer{firewall.Raw, firewall.Bridge, firewall.IP} {
			if err := e.Firewall.Remove(netns, firewall.Table{Layer: layer, Name: TableName(i)}); err != nil {
				e.remember(i.Stored(), func(m *memory) { m.generation = 0 })
				return tables.PolicyState{}, err
			}
		}
	}
	state := stateOfGap(in.gap)
	e.remember(i.Stored(), func(m *memory) {
		*m = memory{usedAt: m.usedAt, cleared: m.cleared, isBare: true, input: in, state: state}
	})
	return state, nil
}

// installed keeps the other interfaces of a pod from taking the agent's own transaction for damage.
func (e *Enforcer) installed(netns string, before, after firewall.Generation) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for k, m := range e.interfaces {
		if m.input.netns == netns && m.generation == before {
			m.generation = after
			e.interfaces[k] = m
		}
	}
}

// Scan marks the interfaces in whose network namespace another program has changed nftables, and those whose bridged
// frames need another attempt. It forgets what the prepared devices no longer need.
func (e *Enforcer) Scan(rows []*tables.DRAAllocation) {
	for _, row := range rows {
		if isCovered(row) || e.Audits && row.Attachment != nil {
			e.watch(row.ClaimNamespace)
		}
		if !isCovered(row) {
			continue
		}
		last := e.recall(row)
		damaged := false
		if last.generation != 0 {
			current, err := e.Firewall.Generation(last.input.netns)
			damaged = err == nil && current != last.generation
		}
		isPort, retry := e.scanBridge(last)
		e.remember(row, func(m *memory) {
			m.isPort = isPort
			m.bridge.retry = retry
			if damaged && m.generation == last.generation {
				m.generation = 0
			}
		})
		if damaged || retry || isPort != last.isPort {
			e.Changed(row.ClaimNamespace)
		}
	}
	e.forget(linger)
}

// Close stops the watches. The rules stay in the pods.
func (e *Enforcer) Close() {
	e.mu.Lock()
	crd := e.crd
	e.crd = nil
	e.isClosed = true
	e.mu.Unlock()
	if crd != nil {
		crd.stop()
	}
	e.forget(0)
}

func (e *Enforcer) forget(unusedFor time.Duration) {
	var unused []*namespaceWatch
	e.mu.Lock()
	for k, m := range e.interfaces {
		if time.Since(m.usedAt) >= unusedFor {
			delete(e.interfaces, k)
		}
	}
	for namespace, w := range e.watches {
		if time.Since(w.usedAt) >= unusedFor {
			unused = append(unused, w)
			delete(e.watches, namespace)
		}
	}
	e.mu.Unlock()
	for _, w := range unused {
		w.stop()
	}
}
