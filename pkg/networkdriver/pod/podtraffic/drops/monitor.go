// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package drops reports what the driver's rules have dropped in pods. It counts all drops in a metric, and describes
// those that a pod's owner does not expect for the claim's status and in an event. The status also tells of a limit's
// drops and of a gateway that does not answer.
package drops

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/policy"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/traffic"
)

const (
	// ScanInterval lets a pod's owner see a drop within a minute. A scan writes at most one claim of a pod.
	ScanInterval = 50 * time.Second
	// quietTime is how long a cause is reported after its last drop.
	quietTime = 2 * time.Minute
	// refreshTime is how long a report keeps its numbers while its causes stay the same.
	refreshTime = 5 * time.Minute
	// eventTime is how long the API server keeps an event by default. A pod gets one in that time.
	eventTime = time.Hour
)

// Rules reads what the rules in pods have dropped. [firewall.Kernel] implements it.
type Rules interface {
	Counts(namespaces ...string) (map[string]firewall.Counts, error)
	Examples(netns string, tables firewall.Tables) ([]traffic.Example, error)
}

// Limits reads what the bandwidth limit of an interface has dropped. counts are those of its pod.
type Limits interface {
	Drops(i podinterface.Interface, counts firewall.Counts) (map[traffic.Cause]uint64, error)
}

// NewMetric returns the counter for [Monitor.Metric], without registering it.
func NewMetric() *prometheus.CounterVec {
	metric := prometheus.NewCounterVec(prometheus.CounterOpts{
		Namespace: "cilium", Subsystem: "networkdriver", Name: "dropped_packets_total",
		Help: "Packets that the driver's rules have dropped in the node's pods, by cause.",
	}, []string{"cause"})
	for _, cause := range traffic.Causes() {
		metric.WithLabelValues(cause.String())
	}
	return metric
}

// Monitor reads the counters of all pods periodically. Set all exported fields before the first call.
type Monitor struct {
	Logger *slog.Logger
	Rules  Rules
	Limits Limits
	// Rows returns the prepared devices.
	Rows   func() []*tables.DRAAllocation
	Metric *prometheus.CounterVec
	Events types.Events

	// histories has the interfaces that have ever lost a packet, and budgets has their pods. Only the goroutine
	// of Run uses them.
	histories map[key]*history
	budgets   map[kubetypes.UID]budget
	// turn selects the pods whose gateways a scan examines.
	turn int

	hasResumed concurrency.Signal

	mu         sync.Mutex // guards the fields below
	conditions map[key]condition
	// resumed has the interfaces that a restarted agent has found, until they have a baseline.
	resumed map[key]tables.FormerCondition
	// ended has the last counters of the interfaces that have left their pods since the last scan.
	ended []lastReading
}

// key identifies an interface in one sandbox, whose counters start at zero.
type key struct {
	pod             kubetypes.UID
	device, sandbox string
}

func keyOf(i podinterface.Interface) key {
	return key{i.Stored().PodUID, i.ID(), i.Link().SandboxID}
}

// TablesOf returns the tables that can have rules for the interface.
func TablesOf(i podinterface.Interface) firewall.Tables {
	return firewall.Tables{Sources: i.ID(), Policy: policy.TableName(i)}
}

type history struct {
	counted map[traffic.Cause]uint64
	// episodes has the causes that are not intended, and that have dropped within quietTime or still await their
	// report.
	episodes   map[traffic.Cause]episode
	report     report
	reportedAt time.Time
	noticed
}

func (h *history) condition() condition { return condition{h.report, h.shown, h.silent} }

func newHistory() *history {
	return &history{
		counted: map[traffic.Cause]uint64{}, episodes: map[traffic.Cause]episode{},
		noticed: noticed{limitedAt: map[traffic.Cause]time.Time{}},
	}
}

// budget has the last writes for a pod. Whatever the pod sends, and however many claims it has, it gets at most two
// writes in a minute, including the event.
type budget struct {
	claim                        tables.ClaimRef
	wroteAt, warnedAt, noticedAt time.Time
}

// allows reports whether the scan at the given time may change the claim. An event uses up the write of the next scan.
func (b budget) allows(claim tables.ClaimRef, now time.Time) bool {
	if b.wroteAt.Equal(now) {
		return b.claim == claim
	}
	return now.Sub(b.warnedAt) >= time.Minute
}

type episode struct {
	packets uint64
	last    time.Time
}

// Describe returns the reason and the message of the interface's condition FramesDropped, or "". It reads only memory.
func (m *Monitor) Describe(i podinterface.Interface) (reason, message string) {
	return m.conditionOf(i).describe()
}

// SilentGateway returns the gateway that does not answer the interface, if there is one. It reads only memory.
func (m *Monitor) SilentGateway(i podinterface.Interface) netip.Addr { return m.conditionOf(i).silent }

func (m *Monitor) conditionOf(i podinterface.Interface) condition {
	if i.Link() == nil {
		return condition{}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if former, isResumed := m.resumed[keyOf(i)]; isResumed {
		return formerCondition(former)
	}
	return m.conditions[keyOf(i)]
}

// Run scans until the context ends. It calls changed with each claim for which [Monitor.Describe] has another result.
func (m *Monitor) Run(ctx context.Context, changed func(tables.ClaimRef)) {
	scan := time.After(ScanInterval)
	resumed := m.hasResumed.Changed()
	claims := m.TakeBaselines(time.Now())
	for {
		for _, claim := range claims {
			changed(claim)
		}
		select {
		case <-scan:
			claims = m.Scan(time.Now())
			scan = time.After(ScanInterval)
		case <-resumed:
			resumed = m.hasResumed.Changed()
			concurrency.Sleep(ctx, baselineDelay)
			claims = m.TakeBaselines(time.Now())
		case <-ctx.Done():
			return
		}
	}
}

// located returns the interfaces that are in their pods.
func located(rows []*tables.DRAAllocation) []podinterface.Interface {
	return slices.DeleteFunc(podinterface.Of(rows), func(i podinterface.Interface) bool { return i.Link() == nil })
}

// hasCounters reports whether the interface has rules that count in nftables.
func hasCounters(i podinterface.Interface) bool {
	row := i.Stored()
	return !row.Spoofing.Exempt || row.Policy.Reason != "" || row.Config.Bandwidth().Egress != 0
}

// read returns the counters by network namespace. The interfaces must be in their pods.
func (m *Monitor) read(all ...podinterface.Interface) map[string]firewall.Counts {
	var namespaces []string
	for _, i := range all {
		if hasCounters(i) {
			namespaces = append(namespaces, i.Link().NetNS)
		}
	}
	slices.Sort(namespaces)
	return m.readNamespaces(slices.Compact(namespaces)...)
}

func (m *Monitor) readNamespaces(namespaces ...string) map[string]firewall.Counts {
	counts, err := m.Rules.Counts(namespaces...)
	if err != nil { // A sandbox has just stopped, or the kernel has no nftables and the claims say so.
		m.Logger.Debug("Cannot read the counters of dropped packets in some pods", "error", err)
	}
	return counts
}

// countsOf returns the counters of an interface's rules and of its bandwidth limit, or nil.
func (m *Monitor) countsOf(i podinterface.Interface, counts map[string]firewall.Counts) map[traffic.Cause]uint64 {
	inPod, wasRead := counts[i.Link().NetNS]
	byRules := inPod.Of(TablesOf(i))
	limit := i.Config().Bandwidth()
	if limit == (types.Bandwidth{}) || limit.Egress != 0 && !wasRead { // A partial sum would look like a new counter.
		return byRules
	}
	all, err := m.Limits.Drops(i, inPod)
	if err != nil {
		m.Logger.Debug("Cannot read the drops of a bandwidth limit", "pod", i.Stored().Pod(), "error", err)
		return byRules
	}
	maps.Copy(all, byRules)
	return all
}

func (m *Monitor) examples(i podinterface.Interface) []traffic.Example {
	examples, err := m.Rules.Examples(i.Link().NetNS, TablesOf(i))
	if err != nil {
		m.Logger.Debug("Cannot read the examples of dropped packets", "pod", i.Stored().Pod(), "error", err)
	}
	return examples
}

// Scan reads the counters, and reports what has changed. Calls must not overlap.
// It returns the claims with a device for which [Monitor.Describe] now has another result.
func (m *Monitor) Scan(now time.Time) []tables.ClaimRef {
	rows := m.Rows()
	changed := sets.New(m.takeBaselines(rows, now)...)
	awaiting := m.awaitingBaseline(rows)
	all := slices.DeleteFunc(located(rows), func(i podinterface.Interface) bool { return awaiting.Has(keyOf(i)) })
	m.reportEnded(awaiting, now)
	histories := map[key]*history{}
	budgets := map[kubetypes.UID]budget{}
	for _, row := range rows {
		if b, found := m.budgets[row.PodUID]; found {
			budgets[row.PodUID] = b
		}
	}
	counts := m.read(all...)
	silent := m.silentGateways(all)
	var due []podinterface.Interface
	for _, i := range all {
		h := m.histories[keyOf(i)]
		current := m.countsOf(i, counts)
		if h == nil && current == nil && !silent[keyOf(i)].gateway.IsValid() {
			continue
		} else if h == nil {
			h = newHistory()
		}
		histories[keyOf(i)] = h
		m.count(h, current, now)
		h.noteGateway(silent[keyOf(i)], now)
		if h.isDue(now) {
			due = append(due, i)
		}
	}
	m.histories = histories
	m.budgets = budgets

	// The oldest report goes first, so the claims of a pod take turns.
	slices.SortStableFunc(due, func(a, b podinterface.Interface) int {
		return histories[keyOf(a)].reportedAt.Compare(histories[keyOf(b)].reportedAt)
	})
	for _, i := range due {
		if m.review(i, now) {
			changed.Insert(i.Stored().ClaimRef())
		}
	}
	changed.Insert(m.reviewNotices(all, now)...)
	conditions := map[key]condition{}
	for k, h := range histories {
		conditions[k] = h.condition()
	}
	m.mu.Lock()
	m.conditions = conditions
	m.mu.Unlock()
	return changed.UnsortedList()
}

// count adds what the counters have gained.
func (m *Monitor) count(h *history, current map[traffic.Cause]uint64, now time.Time) {
	for cause, packets := range current {
		gained := packets
		if before := h.counted[cause]; packets >= before { // Otherwise someone has replaced the table.
			gained -= before
		}
		h.counted[cause] = packets
		m.Metric.WithLabelValues(cause.String()).Add(float64(gained))
		if gained > 0 && cause.IsLimit() {
			h.limitedAt[cause] = now
		}
		if gained > 0 && !cause.IsIntended() {
			h.episodes[cause] = episode{h.episodes[cause].packets + gained, now}
		}
	}
	maps.DeleteFunc(h.episodes, func(cause traffic.Cause, e episode) bool {
		return now.Sub(e.last) >= quietTime && slices.Contains(h.report.causes, cause)
	})
}

// isDue reports whether the report has other causes than the episodes, or old numbers.
func (h *history) isDue(now time.Time) bool {
	causes := slices.Sorted(maps.Keys(h.episodes))
	return !slices.Equal(causes, h.report.causes) || len(causes) > 0 && now.Sub(h.reportedAt) >= refreshTime
}

// review updates the interface's report if its pod's budget allows that, and returns whether the report has changed.
func (m *Monitor) review(i podinterface.Interface, now time.Time) (hasChanged bool) {
	row := i.Stored()
	h := m.histories[keyOf(i)]
	b := m.budgets[row.PodUID]
	before := h.report.message
	if !b.allows(row.ClaimRef(), now) {
		return false
	}
	h.report = reportOf(h.episodes, m.examples(i))
	h.reportedAt = now
	if h.report.message == before {
		return false
	}
	if before == "" && now.Sub(b.warnedAt) >= eventTime && now.Sub(b.wroteAt) >= time.Minute {
		b.warnedAt = now
		m.warn(i, h.report)
	}
	b.claim = row.ClaimRef()
	b.wroteAt = now
	m.budgets[row.PodUID] = b
	return true
}

func (m *Monitor) warn(i podinterface.Interface, r report) {
	row := i.Stored()
	m.Events.Warn(types.Sandbox{PodNamespace: row.ClaimNamespace, PodName: row.PodName, PodUID: row.PodUID},
		claimdevices.ConditionFramesDropped, "interface "+i.Name()+": "+r.message)
}
