// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package paths

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

var recordRelease = flag.String("record-release", "", "Write the rules of this checkout to testdata, as that release")

// acceptedRoutes is the manual's name for homeRoutes, which Tailscale adds for a subnet router on the LAN.
const (
	acceptedRoutes = "Tailscale with routes to your own subnets"
	homeRoutes     = "route add 10.88.0.0/24 dev own table 52\nroute add 10.50.0.0/16 dev own table 52"
)

const floating = "10.88.0.100"

// recordedScenarios returns the networks whose rules testdata has for each release.
func recordedScenarios() map[string]scenario {
	all := map[string]scenario{}
	for _, r := range []routing{subnetOnly, policyRouting, preferred, multusDefault, sbr} {
		s := scenario{kind: "macvlan", routing: r, keepsBalancer: true, lanFamilies: []family{ipv4, ipv6}}
		s.families = s.lanFamilies
		all[string(r)] = s
		if r == subnetOnly || r == preferred {
			s.dhcp = true
			s.lanFamilies = s.families[:1]
			s.families = s.families[:1]
			all[string(r)+" with a lease"] = s
		}
	}
	return all
}

// recording is what an agent has added to a pod, apart from the network's own routes in the main table.
type recording struct {
	Group         string
	Rules, Routes map[family][]string
}

var linkGroup, agentsRoute = regexp.MustCompile(`group \S+`), regexp.MustCompile(`table \d+|proto 80`)

func record(t *testing.T, pod string, families []family) recording {
	r := recording{linkGroup.FindString(testenv.IP(t, pod, "link show lan")), map[family][]string{}, map[family][]string{}}
	for _, f := range families {
		show := func(command string) (lines []string) {
			out, err := testenv.Command(t, pod, strings.Fields(fmt.Sprint("ip -", f, " ", command))...).Output()
			require.NoError(t, err)
			for line := range strings.Lines(strings.NewReplacer(":\t", " ", "linkdown", "", "pref medium", "").Replace(string(out))) {
				lines = append(lines, strings.Join(strings.Fields(line), " "))
			}
			return lines
		}
		r.Rules[f] = slices.DeleteFunc(show("-details rule"), func(l string) bool { return strings.HasSuffix(l, "kernel") })
		r.Routes[f] = slices.DeleteFunc(show("route show table all"), func(l string) bool { return !agentsRoute.MatchString(l) })
	}
	return r
}

// restore replaces what the present agent has added to a pod.
func (r recording) restore(t *testing.T, pod string, families []family) {
	present := record(t, pod, families)
	for _, f := range families {
		script := []string{"link set lan " + r.Group}
		add := func(command string, lines, except []string) {
			for _, line := range lines {
				if !slices.Contains(except, line) {
					script = append(script, command+line)
				}
			}
		}
		add("route del ", present.Routes[f], r.Routes[f])
		add("route add ", r.Routes[f], present.Routes[f])
		add("rule del priority ", present.Rules[f], nil)
		add("rule add priority ", r.Rules[f], nil)
		ip(t, pod, []family{f}, strings.Join(script, "\n"))
	}
}

// nextHops looks up each kind of packet that the pod sends.
func (s scenario) nextHops(t *testing.T, pod string) map[string]string {
	var lookups []string
	for _, f := range s.families {
		for _, from := range []string{"", " from " + podAddress, " from " + s.lanAddress(), " from " + floating} {
			for _, to := range []string{lanHost, ownNode, remoteHost, loadBalancer, otherService, "10.77.0.7", "10.99.0.1"} {
				for _, mark := range []string{"", " mark 0x80000"} {
					lookups = append(lookups, f.of("route get "+to+from+mark))
				}
			}
		}
	}
	answers := regexp.MustCompile(`(via \S+ )?dev \S+`).FindAllString(testenv.IP(t, pod, lookups...), -1)
	require.Len(t, answers, len(lookups))
	hops := map[string]string{}
	for i, lookup := range lookups {
		hops[lookup] = answers[i]
	}
	return hops
}

func recordRules(t *testing.T, site *site) {
	all := map[string]recording{}
	for name, s := range recordedScenarios() {
		t.Run(name, func(t *testing.T) {
			s.start(t, site)
			all[name] = record(t, site.hosts[podAddress], s.families)
		})
	}
	text, err := yaml.Marshal(all)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile("testdata/"+*recordRelease+".yaml", text, 0o644))
}

func TestUpgradeTakesNoPath(t *testing.T) {
	t.Parallel()
	site := newSite(t, false)
	if *recordRelease != "" {
		recordRules(t, site)
		return
	}
	files, _ := filepath.Glob("testdata/*.yaml")
	require.NotEmpty(t, files)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		var recorded map[string]recording
		require.NoError(t, yaml.UnmarshalStrict(text, &recorded))
		for name, s := range recordedScenarios() {
			for _, s.workload = range []string{"routes", tailscale, wgQuick} {
				t.Run(filepath.Base(file)+"/"+name+"/"+s.workload, func(t *testing.T) { s.upgrade(t, site, recorded[name]) })
			}
		}
	}
}

func (s scenario) upgrade(t *testing.T, site *site, before recording) {
	var a attachment
	s.plainPod.start(t, site, func(pod string) {
		a = s.attach(t, site, pod)
		before.restore(t, pod, s.families)
	})
	pod := site.hosts[podAddress]
	ip(t, pod, s.families, "address add "+floating+" dev lan")
	if s.workload == tailscale {
		ip(t, pod, s.families, homeRoutes)
	}
	want := s.nextHops(t, pod)
	// A macvlan has no path to its parent, so the agent may route those packets differently.
	maps.DeleteFunc(want, func(lookup, hop string) bool {
		to := strings.Fields(lookup)[2]
		isFloating := strings.Contains(lookup, floating) || strings.Contains(lookup, ipv6.of(floating))
		return (hop == "dev lan" || isFloating) && (to == ownNode || to == ipv6.of(ownNode))
	})
	requireSame := func(when string) {
		got := s.nextHops(t, pod)
		for lookup, hop := range want {
			require.Equal(t, hop, got[lookup], "%s %s", lookup, when)
		}
	}
	a.scan(t)
	requireSame("after the first scan")
	if s.dhcp {
		lease := s.lease(s.lanAddress(), router)
		require.NoError(t, a.mover.ApplyLease(a.Attachment, a.Config.WithLease(lease)))
		requireSame("after a renewal")
		require.NoError(t, a.mover.RemoveAddress(a.Attachment, lease.Address))
		a.renew(t, s)
		requireSame("after a new lease")
		a.requireNoDrift(t)
	}
}

func TestRemedyForAcceptedRoutes(t *testing.T) {
	site := newSite(t, false)
	for _, r := range []routing{policyRouting, preferred, sbr} {
		t.Run(string(r), func(t *testing.T) {
			s := recordedScenarios()[string(r)]
			s.workload = tailscale
			s.start(t, site)
			ip(t, site.hosts[podAddress], s.families, homeRoutes)
			require.Zero(t, s.gainedPaths()[0].probe(site.hosts[lanHost], time.Second/5))
			ip(t, site.hosts[podAddress], s.families, "rule add priority 90 from "+s.lanAddress()+" goto 32765")
			site.requirePaths(t, s.gainedPaths()...)
		})
	}
}
