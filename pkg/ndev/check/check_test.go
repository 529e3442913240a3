// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package check

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/ndev/agents"
	"github.com/cilium/networkdriver/pkg/ndev/connectivity"
)

// site has two nodes with three kinds of card, and a node without an agent. All its names and messages say "secret".
type site struct {
	isThirdConfigured bool
	lacksPeer         bool
	isNotReady        bool
	feature           checkreport.Result
	port              connectivity.Outcome
	// during runs in each test that takes a device.
	during   func(context.Context)
	tested   []string
	progress strings.Builder
}

func newSite() *site {
	return &site{
		feature: checkreport.Result{
			Feature: "vlan", Outcome: checkreport.Works, FramePassed: true, Proved: true, Restored: true,
			Notes: []string{"secret tuning"},
		},
		port: Passed, during: func(context.Context) {},
	}
}

func (s *site) Nodes(context.Context) ([]Node, error) {
	return []Node{{Name: "secret1"}, {Name: "secret2"}, {Name: "secret3", IsConfigured: s.isThirdConfigured}}, nil
}

func (s *site) Devices(context.Context) ([]inventory.ListedDevice, error) {
	vf := func(node, pf, name, state string) inventory.ListedDevice {
		return inventory.ListedDevice{Node: node, Pool: "secret", Device: name, Manager: "sr-iov", PF: pf, State: state}
	}
	return []inventory.ListedDevice{
		vf("secret1", "secret-a", "secret-vf0", "Free"), vf("secret1", "secret-a", "secret-vf1", "Free"),
		vf("secret1", "secret-a", "secret-vf2", "Attached"), vf("secret2", "secret-a", "secret-vf0", "Free"),
		vf("secret2", "secret-b", "secret-vf9", "Attached"),
		{Node: "secret2", Pool: "secret", Device: "secret-nic", Manager: "netdev", HostInterface: "secret-c",
			State: "Free"},
	}, nil
}

func (s *site) Networks(context.Context) (all []*v2alpha1.CiliumNetworkDriverNetwork, _ *corev1.Namespace, err error) {
	err = yaml.Unmarshal([]byte(`
- {metadata: {name: secret-open}, spec: {namespaceSelector: {}, subnets: [{cidr: 192.0.2.0/24}]}}
- {metadata: {name: secret-closed}, spec: {namespaceSelector: {matchLabels: {a: b}},
    subnets: [{cidr: 192.0.2.0/24}]}}`), &all)
	for _, network := range all {
		if s.isNotReady {
			network.Status.Conditions = []metav1.Condition{
				{Type: v2alpha1.ConditionReady, Status: metav1.ConditionFalse},
			}
		}
	}
	return all, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "secret"}}, err
}

func (s *site) CheckNode(_ context.Context, node string) (checkreport.Report, error) {
	if node == "secret3" {
		return checkreport.Report{}, fmt.Errorf("node %s has %w", node, agents.ErrNoAgent)
	}
	return checkreport.Report{
		Kernel: "6.12.1", NRI: "secret", CDI: "secret",
		PFs: []checkreport.PF{
			{Address: "secret", Interface: "secret-a", ID: "8086:10c9", Driver: "igb", Firmware: "1.63|<b>"},
			{Interface: "secret-b", Driver: "ice"}, {Interface: "secret-c", Driver: "sfc"},
		},
		Findings: []checkreport.Finding{{Severity: checkreport.Warning, Subject: "secret-b", Message: "secret"}},
	}, nil
}

func (s *site) CheckDevice(ctx context.Context, node, device string) (checkreport.DeviceReport, error) {
	s.tested = append(s.tested, node+"/"+device)
	s.during(ctx)
	report := checkreport.DeviceReport{Device: device, Results: []checkreport.Result{
		{Feature: "attach", Outcome: checkreport.Works, Restored: true}, s.feature,
		{Feature: "rdma", Outcome: checkreport.Refused, Reason: "secret", Restored: true},
	}}
	if device != "secret-nic" && !s.lacksPeer {
		report.Peer = "secret-peer"
	}
	return report, ctx.Err()
}

func (s *site) CheckWiring(ctx context.Context, network string) (*connectivity.Report, error) {
	s.tested = append(s.tested, network)
	s.during(ctx)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	report := &connectivity.Report{Network: network, Ports: []connectivity.Port{
		{PortID: connectivity.PortID{Node: "secret1", Interface: "secret-a"}, Result: s.port},
		{PortID: connectivity.PortID{Node: "secret3"}, Result: Skipped, Reason: "no device for this network"},
	}}
	if s.port == Failed {
		report.Findings = []connectivity.Finding{{Cause: connectivity.Isolated,
			Message: "secret1 secret-a: check the port"}}
	}
	return report, nil
}

// run returns the printed results and the command's error. It also checks that the page has nothing of the site.
func (s *site) run(t *testing.T, ctx context.Context, o Options) (out, page string, _ error) {
	t.Helper()
	o.Progress = &s.progress
	if o.Confirm == nil {
		o.Confirm = func(context.Context) error { return nil }
	}
	report, err := Run(ctx, s, o)
	var printed strings.Builder
	require.NoError(t, report.Print(&printed))
	require.NotContains(t, report.Markdown(), "secret")
	return printed.String(), report.Markdown(), errors.Join(err, report.Err())
}

func TestNodesAloneTakeNothing(t *testing.T) {
	s := newSite()
	refuse := func(context.Context) error { return errors.New("asked") }
	out, page, err := s.run(t, t.Context(), Options{Confirm: refuse})
	require.NoError(t, err)
	require.Empty(t, s.tested)
	require.Contains(t, out, "nodes:    2 passed, 0 failed, 1 skipped")
	require.Equal(t, 1, strings.Count(out, "Warning: secret-b"), "nodes that are alike share their lines")
	require.Contains(t, page, "| devices | not run |")

	s.isThirdConfigured = true
	out, _, err = s.run(t, t.Context(), Options{})
	require.EqualError(t, err, "1 test failed")
	require.Contains(t, out, "Failed   node secret3\n")
}

func TestOneVFOfEachKindAndEachJoinableNetwork(t *testing.T) {
	s := newSite()
	out, page, err := s.run(t, t.Context(), Options{Devices: true, Wiring: true})
	require.NoError(t, err)
	require.Equal(t, []string{"secret-open", "secret1/secret-vf1"}, s.tested)
	for _, text := range []string{
		"may not join it", "no such card has a free and healthy device", "pass --device secret2/secret-nic",
		"Skipped  network secret-open on secret3\n", "devices:  1 passed, 0 failed, 2 skipped",
		"proved by frames: vlan\n", "only accepted by the card: attach\n", "vlan: secret tuning\n",
	} {
		require.Contains(t, out, text)
	}
	require.Contains(t, page, "| 8086:10c9 | igb | 1.63??b? | - | 0 | 2 |")
	require.Contains(t, page, "| vlan | proved | yes | yes |")
	require.Contains(t, page, "| attach | accepted | no | yes |")
}

// In switchdev mode, a free VF often has no way to its peer.
func TestVFWhoseFramesCannotBeTested(t *testing.T) {
	s := newSite()
	s.feature.FramePassed = false
	s.feature.Proved = false
	out, _, err := s.run(t, t.Context(), Options{Devices: true})
	require.NoError(t, err)
	require.Contains(t, out, "its frames were not tested, which needs Ethernet")
	require.NotContains(t, out, "proved")
}

func TestPhysicalNICOnlyByName(t *testing.T) {
	s := newSite()
	out, _, err := s.run(t, t.Context(), Options{Named: []string{"secret2/secret-c"}})
	require.NoError(t, err)
	require.Equal(t, []string{"secret2/secret-nic"}, s.tested)
	require.Contains(t, out, "its frames were not tested, because a physical NIC has no peer")
	for name, want := range map[string]string{"secret-c": "is no VF", "secret2/secret-vf9": "is in use"} {
		_, _, err = s.run(t, t.Context(), Options{Named: []string{name}, Wiring: true})
		require.ErrorContains(t, err, want)
	}
	require.Len(t, s.tested, 1)
}

func TestFailuresAndSkipsDoNotPass(t *testing.T) {
	for want, spoil := range map[string]func(*site){
		"secret1 secret-a: check the port":        func(s *site) { s.port = Failed },
		"networks: 0 passed, 0 failed":            func(s *site) { s.port = Skipped },
		"needs a second free VF":                  func(s *site) { s.lacksPeer = true },
		"networks: 0 passed, 1 failed, 1 skipped": func(s *site) { s.isNotReady = true },
		"vlan FAILED":                             func(s *site) { s.feature.Outcome = checkreport.Failed },
		"the device is not restored":              func(s *site) { s.feature.Restored = false },
	} {
		s := newSite()
		spoil(s)
		out, _, err := s.run(t, t.Context(), Options{Devices: true, Wiring: true})
		require.Error(t, err, want)
		require.Contains(t, out, want)
	}
}

func TestNothingRunsWithoutConfirmation(t *testing.T) {
	s := newSite()
	refusal := errors.New("no")
	out, _, err := s.run(t, t.Context(), Options{Devices: true, Wiring: true, Confirm: func(context.Context) error {
		require.Contains(t, s.progress.String(), "Device secret1/secret-vf1 (igb 8086:10c9): take this VF")
		require.Contains(t, s.progress.String(), "Network secret-open: start a pod")
		return refusal
	}})
	require.ErrorIs(t, err, refusal)
	require.Empty(t, s.tested)
	require.Contains(t, out, "the plan was not confirmed")
}

func TestInterruption(t *testing.T) {
	interrupt := func(o Options) (*site, string) {
		s := newSite()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		s.during = func(context.Context) { cancel() }
		out, _, err := s.run(t, ctx, o)
		require.ErrorIs(t, err, context.Canceled)
		return s, out
	}
	s, out := interrupt(Options{Devices: true, Wiring: true})
	require.Equal(t, []string{"secret-open"}, s.tested)
	require.Contains(t, out, "networks: 0 passed, 0 failed, 2 skipped")
	require.Contains(t, out, interrupted)
	_, out = interrupt(Options{Devices: true})
	require.Contains(t, out, "devices:  1 passed", "the test of a device must run to its end")
}
