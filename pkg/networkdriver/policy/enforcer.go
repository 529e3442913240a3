// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package policy keeps the rules of the node's pod interfaces in line with their MultiNetworkPolicies. It runs no loop
// that changes a pod: the executor calls [Enforcer.Enforce] during an attach, and in a step of the claim queue.
//
// It watches only the namespaces that have a pod on an enforcing network on this node, or with [Enforcer.Audits] a pod
// with any device.
package policy

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/keylock"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// watchPatience is how long a caller waits for the watches to catch up.
	watchPatience = 10 * time.Second
	// linger keeps the state of a pod without rows for longer than its Prepare can take.
	linger = time.Minute
)

var errNotRead = problem.Errorf("the agent has not read the pod, its namespace's policies and their peer sets yet").
	Fix("if this lasts, check the API server and the Helm value networkPolicy.enabled")

// Firewall changes the rules in pods. [firewall.Kernel] implements it.
type Firewall interface {
	Install(netns string, table firewall.Table) (firewall.Generation, error)
	Generation(netns string) (firewall.Generation, error)
	Master(netns string, index int) (firewall.Master, error)
}

// Enforcer computes and installs the rules of interfaces. Set all exported fields before the first call.
type Enforcer struct {
	Logger   *slog.Logger
	API      dynamic.Interface
	Firewall Firewall
	// Pod describes a pod of this node from memory, and how its containers could bypass rules.
	Pod func(kubetypes.UID) (pod netpolicy.Pod, bypass string, known bool)
	// Changed reports that interfaces in a namespace may be [Enforcer.Outdated].
	Changed func(namespace string)
	// Audits must be true if [Enforcer.Audit] is used.
	Audits bool

	installing keylock.Locks[string]

	mu         sync.Mutex // guards the fields below
	watches    map[string]*namespaceWatch
	interfaces map[key]memory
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
	// isPort is true if a scan has found the interface in a bridge. Scans look only while that is not filtered.
	isPort bool
	// The fields below describe the last successful call of Enforce. generation is 0 if the rules may be damaged.
	input      input
	table      firewall.Table
	bridge     bridgeState
	state      tables.PolicyState
	generation firewall.Generation
}

// input is everything that the rules of an interface depend on.
type input struct {
	netns string
	// table lacks the rules.
	table   firewall.Table
	held    bool
	pod     netpolicy.Pod
	bypass  string
	changes uint64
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

// watch returns the watch of a namespace, which it starts in the background if necessary.
func (e *Enforcer) watch(namespace string) *namespaceWatch {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.watches == nil {
		e.watches = map[string]*namespaceWatch{}
	}
	if e.watches[namespace] == nil {
		e.watches[namespace] = watchNamespace(e.Logger, e.API, namespace, func() { e.Changed(namespace) })
	}
	e.watches[namespace].usedAt = time.Now()
	return e.watches[namespace]
}

// policiesVersion returns the resource version of a namespace's policies, or "" if they are not watched.
func (e *Enforcer) policiesVersion(namespace string) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	if w := e.watches[namespace]; w != nil {
		return w.policies.currentVersion()
	}
	return ""
}

func await(ctx context.Context, done func() bool) error {
	check := func(context.Context) (bool, error) { return done(), nil }
	if wait.PollUntilContextTimeout(ctx, 10*time.Millisecond, watchPatience, true, check) != nil {
		return errNotRead
	}
	return nil
}

// Permit checks a device that is about to be prepared. After it succeeds, Enforce applies every policy that existed
// when Permit was called, even if a watch was lagging.
func (e *Enforcer) Permit(ctx context.Context, row *tables.DRAAllocation) error {
	if row.Enforcement() == nil {
		return nil
	}
	var bypass string
	before := e.policiesVersion(row.ClaimNamespace)
	current, err := listPolicies(ctx, e.API, row.ClaimNamespace)
	if err == nil {
		w := e.watch(row.ClaimNamespace)
		err = await(ctx, func() (known bool) {
			_, bypass, known = e.Pod(row.PodUID)
			return known && w.listed() && w.policies.reflects(current, before)
		})
	}
	if err != nil {
		return fmt.Errorf("read the policies of network %s: %w", row.Config.Network, err)
	}
	return netpolicy.CheckStrict(row.Config.Network, row.Enforcement(), cmp.Or(deviceBypass(row), bypass))
}

func hasLink(row *tables.DRAAllocation) bool {
	return row.Config.Driver == "" && !row.PreparedDevice.Link().IsZero()
}

func deviceBypass(row *tables.DRAAllocation) string {
	switch {
	case !hasLink(row):
		return problem.Sprintf("a userspace driver (VFIO) does not use the kernel's network stack").
			Fix("use the device's kernel driver")
	case row.Config.RDMA:
		return problem.Sprintf("RDMA does not use the kernel's network stack").Fix("remove the parameter rdma")
	}
	return ""
}

// Fetch gets from the API server what Enforce needs for the interface. It makes no request if nothing is missing.
func (e *Enforcer) Fetch(ctx context.Context, i podinterface.Interface) error {
	row := i.Stored()
	if !hasLink(row) {
		return nil
	}
	var cleared []netip.Addr
	for _, addr := range addressesOf(i) {
		if !slices.Contains(e.recall(row).cleared, addr) {
			owners, err := ownersOf(ctx, e.API, row.Config.Network, addr.String())
			if err != nil {
				return err
			} else if len(owners) > 0 && !slices.Contains(owners, string(row.PodUID)) {
				continue
			}
		}
		cleared = append(cleared, addr)
	}
	e.remember(row, func(m *memory) { m.cleared = cleared })
	return await(ctx, func() bool { _, complete := e.inputOf("", i); return complete })
}

func addressesOf(i podinterface.Interface) (addrs []netip.Addr) {
	if network := i.Config().InPod(); network != nil {
		for _, prefix := range network.Addresses {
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

func (e *Enforcer) inputOf(netns string, i podinterface.Interface) (in input, complete bool) {
	row := i.Stored()
	w, last := e.watch(row.ClaimNamespace), e.recall(row)
	in = input{netns: netns, changes: w.changes.Load(), link: linkOf(i), table: firewall.Table{
		Name: tableName(i), Interface: i.Name(), Addresses: addressesOf(i), InVRF: row.Config.LinkSettings().VRF.Name != "",
		CheckSource: row.Enforcement().Mode == v2alpha1.PolicyStrict, Routers: linkLocalRouters(i.Config()),
	}}
	if i.IsBond() {
		for _, member := range i.Members {
			in.table.Members = append(in.table.Members, member.Config.LinkName())
		}
	}
	// The addresses that a NIC keeps are known only after its move.
	in.held = row.Config.KeepAddresses && i.Revision() == podinterface.Revision{} ||
		slices.ContainsFunc(in.table.Addresses, func(addr netip.Addr) bool { return !slices.Contains(last.cleared, addr) })
	if in.pod, in.bypass, complete = e.Pod(row.PodUID); !complete && last.input.netns != "" {
		in.pod, in.bypass, complete = last.input.pod, last.input.bypass, true // a force-deleted pod may still run
	}
	in.hasGuest = netpolicy.VMOf(in.pod) != "" || last.isPort
	return in, complete && w.listed()
}

// tableName stays the same if an interface is renamed in its pod, provided that the claim has named it.
func tableName(i podinterface.Interface) string {
	return cmp.Or(i.Config().BondName(), i.Config().LinkName(), i.Name())
}

// Outdated reports whether an interface in a pod needs Fetch and Enforce. It reads only memory.
func (e *Enforcer) Outdated(i podinterface.Interface) bool {
	in, _ := e.inputOf(i.Link().NetNS, i)
	last := e.recall(i.Stored())
	return in.held || last.generation == 0 || last.bridge.retry || last.state != i.Stored().Policy || !reflect.DeepEqual(in, last.input)
}

// Enforce installs the rules of an interface, which need not be in the network namespace yet. Once it is there, they
// also cover bridged frames. Enforce never waits for the API server. After an error, the former rules stay. The caller
// must hold the lock of the interface's claim.
func (e *Enforcer) Enforce(netns string, i podinterface.Interface) (tables.PolicyState, error) {
	row := i.Stored()
	if !hasLink(row) {
		return findings{bypass: deviceBypass(row)}.state(), nil
	}
	in, complete := e.inputOf(netns, i)
	if !complete {
		return tables.PolicyState{}, errNotRead
	}
	w, table := e.watch(row.ClaimNamespace), in.table
	found := findings{table: &table, held: in.held, hasGuest: in.hasGuest, bypass: cmp.Or(deviceBypass(row), in.bypass)}
	found.gap = w.gap(row, in.pod)
	if table.Rules, found.refusal = w.rules(row, in.pod); in.held {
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
		last.table, last.bridge = firewall.Table{}, bridgeState{}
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
	if err != nil {
		e.remember(row, func(m *memory) { m.generation = 0 })
		return tables.PolicyState{}, err
	}
	state := found.state()
	e.remember(row, func(m *memory) {
		m.input, m.table, m.bridge, m.state, m.generation = in, table, found.bridge, state, generation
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
		if row.Enforcement() != nil || e.Audits && row.Attachment != nil {
			e.watch(row.ClaimNamespace)
		}
		if row.Enforcement() == nil {
			continue
		}
		last, damaged := e.recall(row), false
		if last.generation != 0 {
			current, err := e.Firewall.Generation(last.input.netns)
			damaged = err == nil && current != last.generation
		}
		isPort, retry := e.scanBridge(last)
		e.remember(row, func(m *memory) {
			m.isPort, m.bridge.retry = isPort, retry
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
func (e *Enforcer) Close() { e.forget(0) }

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
