// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy/policytest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/policy"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// guarded is a Strict network of the administrator.
const guarded = "guarded"

var roles = []string{"app", "db"}

// member is a running pod on a network, for which the agent's enforcer computes rules.
type member struct {
	*corev1.Pod
	claim *resourceapi.ResourceClaim
	row   *tables.DRAAllocation
}

func (p *member) network() string { return p.row.Config.Network }

func (p *member) String() string {
	return fmt.Sprintf("%s/%s (%s) on %s", p.Namespace, p.Name, p.Labels["role"], p.network())
}

func (p *member) passes(f netpolicy.Filter) bool {
	return f.Allows(p.row.Config.Joined.Addresses[0].Addr(), corev1.ProtocolTCP, 80)
}

// policySpec is an ingress policy. Without a role it selects all pods, and without a peer's role it allows nothing.
type policySpec struct{ networks, role, peer string }

func (m *model) installPolicies() {
	crd, err := os.ReadFile("../../../../../install/helm/cilium-network-driver/files/multinetworkpolicy-crd.yaml")
	require.NoError(m.t, err)
	m.Apply(m.t, crd)
	m.Apply(m.t, []byte(`
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: policies}
rules:
- {apiGroups: [k8s.cni.cncf.io], resources: [multi-networkpolicies], verbs: [list, watch]}
- {apiGroups: [cilium.io], resources: [ciliumnetworkdriverpeersets], verbs: [list, watch, create, update, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: policies}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: policies}
subjects: [{kind: ServiceAccount, namespace: kube-system, name: cilium-network-driver-operator}]
`))
}

func (m *model) writeGuarded() {
	m.applyNetwork(&network{ObjectMeta: metav1.ObjectMeta{Name: guarded}, Spec: v2alpha1.CiliumNetworkDriverNetworkSpec{
		NamespaceSelector: &v2alpha1.LabelSelector{}, Vlan: 51, Subnets: []v2alpha1.NetworkSubnet{{CIDR: "10.51.0.0/24"}},
		Policy: &v2alpha1.PolicyEnforcement{Mode: v2alpha1.PolicyStrict},
	}})
}

func (m *model) startAnyMember(s *snapshot) {
	key := pick(m, append(sortedKeys(s.templates), m.anyKey())...)
	n := s.networkOf(key)
	if n == nil || n.Spec.Policy == nil || !m.selects(n, key.Namespace) || pick(m, true, false, false) {
		n = s.networks[guarded]
	}
	m.startMember(key.Namespace, n)
}

// startMember gives the pod an address that no other has had, as a DHCP server could.
func (m *model) startMember(namespace string, n *network) *member {
	m.versions++
	name := fmt.Sprint("member", m.versions)
	address := fmt.Sprintf("2001:db8::%x:%x/64", m.versions>>16, m.versions&0xffff)
	meta := metav1.ObjectMeta{Namespace: namespace, Name: name, Labels: map[string]string{"role": pick(m, roles...)}}
	p := &member{Pod: newPod(name, "", 0), claim: &resourceapi.ResourceClaim{ObjectMeta: meta}}
	p.ObjectMeta = meta
	p.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "net", ResourceClaimName: &name}}
	p.claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{
		{Name: "net", Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: "vf"}},
	}
	m.create(p.Pod)
	m.create(p.claim)
	joined := &types.Network{
		Policy: netpolicy.VisibleTo(namespace, n.Spec.Policy), Addresses: []netip.Prefix{netip.MustParsePrefix(address)},
	}
	p.claim.Status = statustest.Status(m.t, p.Pod,
		statustest.Device{Request: "net", Network: n.Name, Allocated: []string{address}, Policy: joined.Policy})
	require.NoError(m.t, m.Status().Update(m.t.Context(), p.claim))
	p.row = &tables.DRAAllocation{
		ClaimNamespace: namespace, PodUID: p.UID, PreparedDevice: linked{discoverytest.VF(0)},
		Config: types.DeviceConfig{Network: n.Name, Joined: joined},
	}
	m.t.Log("start", p)
	m.members = append(m.members, p)
	return p
}

func (m *model) relabelMember() author {
	p := pick(m, m.members...)
	m.patch(p.Pod, map[string]any{"op": "add", "path": "/metadata/labels/role", "value": pick(m, roles...)})
	m.t.Log("relabel", p)
	return author{pod: p}
}

func (m *model) editPolicy() author {
	p := pick(m, m.members...)
	key := client.ObjectKey{Namespace: p.Namespace, Name: pick(m, "p", "q")}
	names := []string{"a", "b", "default/a", guarded}
	own := guarded
	if p.network() != guarded {
		own = pick(m, append(names[:2:2], p.row.Enforcement().Attachments...)...)
	}
	other := pick(m, names...)
	if name := pick(m, m.members...).network(); strings.HasPrefix(name, "nad-") {
		other = pick(m, other, name)
	}
	m.deletePolicy(key)
	if pick(m, true, true, true, false) {
		m.createPolicy(key, policySpec{pick(m, own, own+","+other), pick(m, "", "", "db"), pick(m, "", "app", "db")})
	}
	return author{policiesOf: key.Namespace}
}

func (m *model) createPolicy(key client.ObjectKey, s policySpec) {
	m.t.Logf("create policy %s %+v", key, s)
	spec := "podSelector: {}"
	if s.role != "" {
		spec = "podSelector: {matchLabels: {role: " + s.role + "}}"
	}
	if s.peer != "" {
		spec += ", ingress: [{from: [{namespaceSelector: {}, podSelector: {matchLabels: {role: " + s.peer + "}}}]}]"
	}
	m.create(policytest.Object(m.t, key.Namespace, key.Name, s.networks, spec))
	m.rules[key] = s
}

func (m *model) deletePolicy(key client.ObjectKey) {
	m.t.Log("delete policy", key)
	m.delete(policytest.Object(m.t, key.Namespace, key.Name, "", ""))
	delete(m.rules, key)
}

// awaitPeerSets waits for two passes of the policy controller. A pass records its events before it writes.
func (m *model) awaitPeerSets() {
	for range 2 {
		object := policytest.Object(m.t, sentinel.Namespace, sentinel.Name, "missing", "podSelector: {}")
		m.recreate(object)
		m.until(func() error {
			if !m.verdictOf(object).isUnenforced {
				return errors.New("the operator does not report the sentinel's policy")
			}
			return nil
		})
	}
}

// ingressRules is a firewall that keeps the last rules.
type ingressRules struct {
	policy.Firewall
	last netpolicy.Filter
}

func (*ingressRules) Generation(string) (firewall.Generation, error) { return 1, nil }

func (*ingressRules) Remove(string, firewall.Table) error { return nil }

func (r *ingressRules) Install(_ string, table firewall.Table) (firewall.Generation, error) {
	if table.Layer == firewall.IP {
		r.last = table.Rules[netpolicy.Ingress]
	}
	return 1, nil
}

// linked is a device with a kernel interface.
type linked struct{ types.Device }

func (linked) Link() nic.Identity { return nic.PCI("0000:03:10.0") }

// enforce returns the rules that a new agent installs.
func (m *model) enforce(s *snapshot) map[*member]netpolicy.Filter {
	if len(m.members) == 0 {
		return nil
	}
	m.awaitPeerSets()
	rules := &ingressRules{}
	filters := map[*member]netpolicy.Filter{}
	agent := &policy.Enforcer{
		Logger: slog.New(slog.DiscardHandler), API: dynamic.NewForConfigOrDie(m.RESTConfig), Firewall: rules,
		Changed: func(string) {},
		Pod: func(uid kubetypes.UID) (netpolicy.Pod, netpolicy.Bypass, bool) {
			i := slices.IndexFunc(m.members, func(p *member) bool { return p.UID == uid })
			return netpolicy.PodOf(m.members[i].Pod), netpolicy.Bypass{}, true
		},
	}
	defer agent.Close()
	for _, p := range m.members {
		target := podtraffic.Target{
			Interface: podinterface.Interface{Members: []*tables.DRAAllocation{p.row}}, At: podtraffic.Preparing,
		}
		_, err := agent.Fetch(m.t.Context(), target)
		require.NoError(m.t, err)
		rules.last = netpolicy.Filter{}
		target.At = podtraffic.Entering
		target.NetNS = p.Name
		applied, err := agent.Apply(target)
		require.NoError(m.t, err)
		state := applied.Stored().Policy
		filters[p] = rules.last
		if state.Reason == netpolicy.ReasonEnforced || state.Reason == "" {
			m.checkEnforced(s, p, rules.last)
		}
	}
	return filters
}

// checkEnforced checks that each policy that names a pod's network or one of its NADs isolates the pod, and that only the
// peers of its policies pass, from networks that its namespace may use.
func (m *model) checkEnforced(s *snapshot, p *member, filter netpolicy.Filter) {
	names := sets.New(p.row.Enforcement().Attachments...).Insert(p.network())
	peers := sets.New[string]()
	if n := s.networks[p.network()]; n != nil && n.Spec.Policy != nil {
		names.Insert(n.Spec.Policy.Attachments...)
	}
	for key, spec := range m.rules {
		if key.Namespace != p.Namespace || spec.role != "" && spec.role != p.Labels["role"] {
			continue
		}
		peers.Insert(spec.peer)
		for _, entry := range multus.SplitList(spec.networks) {
			require.True(m.t, filter.Isolated || !names.HasAny(entry, key.Namespace+"/"+entry),
				"enforced: %s says PolicyEnforced=True, but policy %s has no effect", p, key)
		}
	}
	for _, from := range m.members {
		n := s.networks[from.network()]
		mayUse := n != nil && m.selects(n, p.Namespace) || slices.ContainsFunc(m.members,
			func(own *member) bool { return own.Namespace == p.Namespace && own.network() == from.network() })
		require.False(m.t, filter.Isolated && from.passes(filter) && (!mayUse || !peers.Has(from.Labels["role"])),
			"enforced: %s says PolicyEnforced=True, but accepts %s", p, from)
	}
}
