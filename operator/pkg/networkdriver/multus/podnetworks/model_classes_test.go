// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// gitNetworks have the field deviceClass at times. They have no subnets, so they are bystanders to the NADs.
var gitNetworks = []string{"git-a", "git-b"}

// syncNetwork applies, prunes or recreates a network, as a GitOps tool does. There is no garbage collector.
func (m *model) syncNetwork() {
	name := pick(m, gitNetworks...)
	if pick(m, true, false, false) {
		m.pruneNetwork(name)
		if pick(m, true, false) {
			return
		}
	}
	spec := v2alpha1.CiliumNetworkDriverNetworkSpec{
		Pools: pick(m, []string{"a"}, []string{"b", "a"}, nil),
		NamespaceSelector: pick(m, blueprint.Namespaces([]v2alpha1.LabelValue{"green", "amber"}),
			&v2alpha1.LabelSelector{MatchLabels: map[string]v2alpha1.LabelValue{"office": "yes"}}),
		DeviceClass: pick(m, nil, &v2alpha1.NetworkDeviceClass{}, &v2alpha1.NetworkDeviceClass{RDMA: true},
			&v2alpha1.NetworkDeviceClass{Driver: v2alpha1.DriverVFIO}),
	}
	if spec.Pools == nil {
		spec.Rails = []v2alpha1.NetworkRail{{Pool: "a"}, {Pool: "b"}}
	}
	m.applyFromGit(name, spec)
}

func (m *model) applyFromGit(name string, spec v2alpha1.CiliumNetworkDriverNetworkSpec) {
	n := blueprint.Network(name, spec)
	m.t.Log("apply", name, describe(n))
	if m.inGit[name] == nil {
		m.create(n)
	} else {
		m.patch(n, map[string]any{"op": "add", "path": "/spec", "value": spec})
	}
	m.inGit[name] = n
}

func (m *model) pruneNetwork(name string) {
	if n := m.inGit[name]; n != nil {
		m.t.Log("prune", name)
		m.delete(n)
		delete(m.inGit, name)
	}
}

// checkClasses checks that the objects of networks follow from the present networks and namespaces alone.
func (m *model) checkClasses() []error {
	line := func(o client.Object, owner any, spec any) string {
		text, err := json.Marshal(spec)
		require.NoError(m.t, err)
		return fmt.Sprintf("%s of %s: %s", client.ObjectKeyFromObject(o), owner, text)
	}
	var want, got []string
	networks := slices.Collect(maps.Values(m.inGit))
	for _, name := range commandNetworks {
		if n := (&network{}); m.mirror.Get(m.t.Context(), client.ObjectKey{Name: name}, n) == nil && m.inGit[name] == nil {
			networks = append(networks, n)
		}
	}
	for _, n := range networks {
		if n.Spec.DeviceClass == nil {
			continue
		}
		access := blueprint.AccessOf(n, v2alpha1.DefaultDriverName)
		want = append(want, line(access.Class(), n.UID, access.Class().Spec))
		for namespace := range m.labels {
			if template := access.Template(namespace); m.selects(n, namespace) {
				for _, request := range template.Spec.Spec.Devices.Requests {
					request.Exactly.AllocationMode = resourceapi.DeviceAllocationModeExactCount
					request.Exactly.Count = 1
				}
				want = append(want, line(template, n.UID, template.Spec))
			}
		}
	}
	add := func(o client.Object, spec any) {
		if owner := metav1.GetControllerOf(o); owner != nil && owner.Kind == v2alpha1.NetworkKind {
			got = append(got, line(o, owner.UID, spec))
		}
	}
	classes := &resourceapi.DeviceClassList{}
	templates := &resourceapi.ResourceClaimTemplateList{}
	require.NoError(m.t, m.mirror.List(m.t.Context(), classes))
	require.NoError(m.t, m.mirror.List(m.t.Context(), templates))
	for _, class := range classes.Items {
		add(&class, class.Spec)
	}
	for _, template := range templates.Items {
		add(&template, template.Spec)
	}
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(want, got) {
		return []error{fmt.Errorf("classes: want %q, but the networks own %q", want, got)}
	}
	return nil
}
