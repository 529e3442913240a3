// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package podhealth counts the node's running pods that have a problem on a second network. The metric names no pod and
// no network, and says for each cause whether a tenant could have brought it about.
package podhealth

import (
	"net/netip"
	"strconv"
	"sync/atomic"

	"github.com/cilium/statedb"
	"github.com/prometheus/client_golang/prometheus"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// Sources are what the collector reads at each scrape. The functions must read only memory.
type Sources struct {
	DB          *statedb.DB
	Allocations statedb.Table[*tables.DRAAllocation]
	Faults      statedb.Table[*tables.DeviceHealth]
	// Causes returns the reasons with which a claim reports problems of one of its devices.
	Causes func(row *tables.DRAAllocation, ofClaim []*tables.DRAAllocation) []string
	// SilentGateway returns the gateway that does not answer an interface, if there is one.
	SilentGateway func(podinterface.Interface) netip.Addr
	// Administers reports whether a container of a pod is privileged or has NET_ADMIN.
	Administers func(pod kubetypes.UID) bool
}

// Collector exports the metric unhealthy_pods. It counts no pod before [Collector.Follow].
type Collector struct{ sources atomic.Pointer[Sources] }

// Follow sets the collector's sources.
func (c *Collector) Follow(s Sources) { c.sources.Store(&s) }

func description() *prometheus.Desc {
	return prometheus.NewDesc(prometheus.BuildFQName("cilium", "networkdriver", "unhealthy_pods"),
		"Running pods with an unhealthy device or a silent gateway, by cause, and by whether a tenant can cause it.",
		[]string{"cause", "tenant_can_cause"}, nil)
}

// Describe implements [prometheus.Collector].
func (*Collector) Describe(ch chan<- *prometheus.Desc) { ch <- description() }

// Collect implements [prometheus.Collector].
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	found := podsBySeries{{cause: traffic.ReasonGatewaySilent}: sets.New[kubetypes.UID]()} // A healthy node reports 0.
	if s := c.sources.Load(); s != nil {
		txn := s.DB.ReadTxn()
		rows := statedb.Collect(s.Allocations.All(txn))
		s.findUnhealthy(txn, rows, found)
		s.findSilentGateways(rows, found)
	}
	desc := description()
	for s, pods := range found {
		ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(pods.Len()),
			s.cause, strconv.FormatBool(s.tenantCanCause))
	}
}

type series struct {
	cause          string
	tenantCanCause bool
}

type podsBySeries map[series]sets.Set[kubetypes.UID]

func (p podsBySeries) add(s series, pod kubetypes.UID) {
	if p[s] == nil {
		p[s] = sets.New[kubetypes.UID]()
	}
	p[s].Insert(pod)
}

// isInUse reports whether a pod has the device, or has lost it while it ran.
func isInUse(row *tables.DRAAllocation) bool {
	return !row.State.Releasing() && (row.Attachment != nil || row.LostFrom != "")
}

func (s *Sources) findUnhealthy(txn statedb.ReadTxn, rows []*tables.DRAAllocation, found podsBySeries) {
	byClaim := map[kubetypes.UID][]*tables.DRAAllocation{}
	for _, row := range rows {
		byClaim[row.ClaimUID] = append(byClaim[row.ClaimUID], row)
	}
	for _, row := range rows {
		if !isInUse(row) {
			continue
		}
		for _, cause := range s.Causes(row, byClaim[row.ClaimUID]) {
			// Such a remark lasts as long as its pod, and says nothing about the network.
			if weight := claimdevices.WeightOf(cause); weight == claimdevices.Note || weight == claimdevices.Mistake {
				continue
			}
			found.add(series{cause, s.tenantCanCause(row, cause, tables.HealthOf(txn, s.Faults, row))}, row.PodUID)
		}
	}
}

func (s *Sources) findSilentGateways(rows []*tables.DRAAllocation, found podsBySeries) {
	type gateway struct {
		network string
		address netip.Addr
	}
	askers := map[gateway][]*tables.DRAAllocation{}
	for _, i := range podinterface.Of(rows) {
		if address := s.SilentGateway(i); address.IsValid() {
			g := gateway{i.Config().Network, address}
			askers[g] = append(askers[g], i.Stored())
		}
	}
	for g, rows := range askers {
		namespaces := sets.New[string]()
		for _, row := range rows {
			namespaces.Insert(row.ClaimNamespace)
		}
		isShared := g.network != "" && namespaces.Len() > 1
		for _, row := range rows {
			found.add(series{traffic.ReasonGatewaySilent, s.tenantCanSilence(row, g.address, isShared)}, row.PodUID)
		}
	}
}
