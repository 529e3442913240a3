// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	toolscache "k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// bystanders are the networks of testdata/networks.yaml.
var bystanders = []string{"storage", "red"}

// snapshot is what the API server has for the tenants.
type snapshot struct {
	networks  map[string]*network
	templates map[client.ObjectKey]*resourceapi.ResourceClaimTemplate
	verdicts  map[client.ObjectKey]verdict
}

// verdict is what the newest events say about the present version of a NAD.
type verdict struct {
	reason, message string
	isUnenforced    bool
}

// claimParameters are those that the model's NADs can give a template.
type claimParameters struct {
	Network string
	MTU     int
}

func parametersOf(template *resourceapi.ResourceClaimTemplate) (p claimParameters) {
	if template != nil {
		for _, config := range template.Spec.Spec.Devices.Config {
			_ = json.Unmarshal(config.Opaque.Parameters.Raw, &p) // The checks notice missing parameters.
		}
	}
	return p
}

// eventLog collects the cluster's events.
type eventLog struct {
	mu     sync.Mutex // guards events
	events []*corev1.Event
}

func (l *eventLog) add(object any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, object.(*corev1.Event))
}

func (l *eventLog) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = nil
}

// sorted returns the events in the order in which the operator has recorded them.
func (l *eventLog) sorted() []*corev1.Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.SortedFunc(slices.Values(l.events), func(a, b *corev1.Event) int {
		return a.EventTime.Compare(b.EventTime.Time)
	})
}

// startMirror starts a cache, which watches a kind from its first read.
func (c cluster) startMirror(t testing.TB) cache.Cache {
	mirror, err := cache.New(c.RESTConfig, cache.Options{Scheme: c.Scheme(), Mapper: c.RESTMapper()})
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, mirror.Start(t.Context())) })
	t.Cleanup(running.Wait)
	require.True(t, mirror.WaitForCacheSync(t.Context()))
	return mirror
}

func (m *model) watch() {
	mirror := m.startMirror(m.root)
	m.mirror = mirror
	m.events = &eventLog{}
	events, err := mirror.GetInformer(m.root.Context(), &corev1.Event{})
	require.NoError(m.t, err)
	_, err = events.AddEventHandler(toolscache.ResourceEventHandlerFuncs{AddFunc: m.events.add})
	require.NoError(m.t, err)
}
func (m *model) read(from client.Reader) *snapshot {
	s := &snapshot{
		networks: map[string]*network{}, templates: map[client.ObjectKey]*resourceapi.ResourceClaimTemplate{},
		verdicts: map[client.ObjectKey]verdict{},
	}
	networks := &v2alpha1.CiliumNetworkDriverNetworkList{}
	templates := &resourceapi.ResourceClaimTemplateList{}
	require.NoError(m.t, from.List(m.t.Context(), templates, client.HasLabels{multus.AttachmentLabel}))
	require.NoError(m.t, from.List(m.t.Context(), networks))
	for i, n := range networks.Items {
		if !slices.Contains(bystanders, n.Name) && !slices.Contains(gitNetworks, n.Name) {
			s.networks[n.Name] = &networks.Items[i]
		}
	}
	for i, t := range templates.Items {
		if slices.Contains(tenants, t.Namespace) {
			s.templates[client.ObjectKeyFromObject(&t)] = &templates.Items[i]
		}
	}
	for key, nad := range m.stored {
		s.verdicts[key] = m.verdictOf(nad)
	}
	return s
}

func (m *model) verdictOf(nad client.Object) (v verdict) {
	for _, e := range m.events.sorted() {
		switch {
		case e.InvolvedObject.UID != nad.GetUID() || e.InvolvedObject.ResourceVersion != nad.GetResourceVersion():
		case e.Reason == "PolicyNotEnforced":
			v.isUnenforced = true
		case e.Reason != "ConvertedWithChanges":
			v = verdict{reason: e.Reason, message: e.Message}
		}
	}
	return v
}

func (s *snapshot) networkOf(nad client.ObjectKey) *network {
	return s.networks[parametersOf(s.templates[nad]).Network]
}

func describe(n *network) string {
	if n == nil {
		return "no network"
	}
	spec, _ := json.Marshal(n.Spec) // Marshaling cannot fail for API types.
	return fmt.Sprintf("%s for %q", spec, n.Annotations[multus.DefinitionsAnnotation])
}

// String changes whenever the operator writes anything but a status.
func (s *snapshot) String() string {
	var lines []string
	for name, n := range s.networks {
		lines = append(lines, fmt.Sprint("network ", name, " ", n.UID, " ", n.Generation, " ", describe(n)))
	}
	for key, t := range s.templates {
		lines = append(lines, fmt.Sprintf("template %s %s live=%t %+v", key, t.UID, isLive(t), parametersOf(t)))
	}
	for key, v := range s.verdicts {
		lines = append(lines, fmt.Sprintf("NAD %s %+v", key, v))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// result describes the networks and templates without the names of networks.
func (s *snapshot) result() (lines []string) {
	for _, n := range s.networks {
		lines = append(lines, describe(n))
	}
	for key, t := range s.templates {
		name := parametersOf(t).Network
		spec, _ := json.Marshal(t.Spec) // Marshaling cannot fail for API types.
		lines = append(lines, fmt.Sprintf("%s live=%t %s on %s", key, isLive(t),
			strings.Replace(string(spec), `"network":"`+name, `"network":"`, 1), describe(s.networks[name])))
	}
	slices.Sort(lines)
	return lines
}
