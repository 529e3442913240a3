// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/traffic"
	"github.com/cilium/networkdriver/test/deploy"
	"github.com/cilium/networkdriver/test/e2e/promises"
)

// This file makes the driver drop packets of a pod of TestPromises, and checks that a user can see each cause.

// provokedDrops are the packets that the driver has dropped for the test.
type provokedDrops struct {
	// atLeast has a lower bound for each cause. Packets that the test has not sent for this stay far below it.
	atLeast map[traffic.Cause]float64
	// began is before the first drop.
	began time.Time
	// byParent is true if the parent has dropped tagged frames.
	byParent bool
}

func (d provokedDrops) hasForgery() bool { return d.atLeast[traffic.ForeignNeighbor] > 0 }

// mayBeForgotten reports whether the machine is so slow that the condition FramesDropped may have ended.
func (d provokedDrops) mayBeForgotten() bool {
	const quietTime = 2 * time.Minute
	return time.Since(d.began) > quietTime
}

func (s *promiseSite) provokeDrops() provokedDrops {
	const many = 100
	main := s.plan.Main
	router := s.MainSubnet() + promises.Router
	drops := provokedDrops{atLeast: map[traffic.Cause]float64{traffic.PolicyIngress: many}, began: time.Now()}
	s.sendFromHost(s.MainSubnet()+promises.Stranger, 2*many, 1)
	if !main.Has(promises.Spoofing) {
		drops.atLeast[traffic.ForeignNeighbor] = 1
		s.forgeFrame()
		if main.Has(promises.Macvlan) {
			s.waitForText(func() string { return s.vlansProblem(s.app) }, onlyUntagged)
			drops.byParent = true
		}
	}
	// Each flood has several seconds of the limit's rate, beyond its queue.
	if main.Has(promises.EgressLimit) {
		drops.atLeast[traffic.BandwidthEgress] = many
		s.inNetNSOf(s.app, "for i in {1..3000}; do printf %1000s > /dev/udp/"+router+"/9; done 2>/dev/null")
	}
	if main.Has(promises.IngressLimit) {
		drops.atLeast[traffic.BandwidthIngress] = many
		s.sendFromHost(router, 3000, 1000)
	}
	return drops
}

// forgeFrame announces an address that the pod was not given.
func (s *promiseSite) forgeFrame() {
	s.inNetNSOf(s.app, fmt.Sprintf("ip address add %[1]s/32 dev lo; arping -U -c 1 -I %[2]s %[1]s; "+
		"ip address delete %[1]s/32 dev lo", "192.0.2.99", promises.PodIfName))
}

func (s *promiseSite) checkDrops(drops provokedDrops) {
	s.await(promises.DropsAreCounted, s.app, func() string {
		metrics := s.agentMetrics()
		for cause, atLeast := range drops.atLeast {
			if counted := s.dropped(metrics, cause); counted < atLeast {
				time.Sleep(time.Second) // The next scan is up to 50 seconds away.
				return fmt.Sprintf("%s has %v, want at least %v", cause, counted, atLeast)
			}
		}
		return ""
	})
	shows := func(check promises.Check, pattern string) {
		s.await(check, s.app, func() string {
			out, _ := s.Shell(s.ctx, repository, "kubectl ndev pod "+s.app.Name, nil) // It fails if it finds a cause.
			return problemIf(!regexp.MustCompile(pattern).MatchString(out), "no line names the drops:\n"+out)
		})
	}
	if drops.hasForgery() {
		if drops.mayBeForgotten() {
			s.forgeFrame()
		}
		shows(promises.ForgeryIsShown, traffic.ForeignNeighbor.String())
	}
	shows(promises.PolicyIsShown, `(?i)polic.*\b`+s.app.Name)
	if s.plan.Main.Has(promises.EgressLimit, promises.IngressLimit) {
		shows(promises.LimitIsShown, `(?i)(limit|bandwidth).*drop|drop.*(limit|bandwidth)`)
	}
	if drops.byParent {
		s.await(promises.ParentDropsCounted, s.app, func() string {
			isCounted := regexp.MustCompile(`(?im)^cilium_networkdriver_\S*vlan\S* [1-9]`).MatchString(s.agentMetrics())
			return problemIf(!isCounted, "no counter for VLANs has risen")
		})
	}
}

// agentMetrics reads the port of the chart's agent.
func (s *promiseSite) agentMetrics() string {
	metrics, err := deploy.MetricsAt(s.ctx, s.node, "127.0.0.1:9972")
	require.NoError(s, err)
	return metrics
}

func (s *promiseSite) dropped(metrics string, cause traffic.Cause) float64 {
	found := regexp.MustCompile(`networkdriver_dropped_packets_total\{cause="` + cause.String() + `"\} (\S+)`).
		FindStringSubmatch(metrics)
	require.NotNil(s, found, "the metric has no series for %s", cause)
	packets, err := strconv.ParseFloat(found[1], 64)
	require.NoError(s, err)
	return packets
}
