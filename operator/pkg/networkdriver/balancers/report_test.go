// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package balancers

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/summaries"
)

func service(namespace string, addresses ...string) *corev1.Service {
	s := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "secret"}}
	for _, ip := range addresses {
		s.Status.LoadBalancer.Ingress = append(s.Status.LoadBalancer.Ingress, corev1.LoadBalancerIngress{IP: ip})
	}
	return s
}

func storeOf(t *testing.T, services ...any) *store {
	s := &store{Changed: func() {}}
	require.NoError(t, summaries.NewStore(ofService, s).Replace(services, ""))
	return s
}

func failed(s *store, err error) *store {
	s.Changed = func() {}
	s.Fail(err)
	return s
}

var errRefusal, errOutage = apierrors.NewForbidden(corev1.Resource("any"), "", errors.New("no")), errors.New("timeout")

func forbid(t *testing.T, s *store) *store {
	synctest.Test(t, func(*testing.T) {
		failed(s, errRefusal)
		time.Sleep(summaries.LastingRefusal)
		s.Fail(errRefusal)
	})
	return s
}

func networkOf(t *testing.T, spec string) *network {
	n := &network{ObjectMeta: metav1.ObjectMeta{Name: "lan"}}
	require.NoError(t, yaml.UnmarshalStrict([]byte(spec), &n.Spec))
	return n
}

// conditionOf returns "STATUS REASON: MESSAGE", or "".
func conditionOf(n *network) string {
	if c := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionLoadBalancerConflict); c != nil {
		return fmt.Sprintf("%s %s: %s", c.Status, c.Reason, c.Message)
	}
	return ""
}

func TestReport(t *testing.T) {
	const lan = `subnets: [{cidr: 10.88.0.0/24, ranges: [{from: 10.88.0.10, to: 10.88.0.99}],
  staticRanges: [{from: 10.88.0.100, to: 10.88.0.109}]}, {cidr: "fd88::/64"}]`
	services := func() *store {
		return storeOf(t, service("red", "10.88.0.20", "10.88.0.100", "10.88.0.240", ""),
			service("blue", "fd88::1", "10.88.0.20", "10.89.0.20"))
	}
	claims := storeOf(t)
	claims.Put("claim", []entry{
		{netip.MustParseAddr("10.88.0.240"), "lan"}, {netip.MustParseAddr("10.88.0.7"), "lan"},
		{netip.MustParseAddr("10.88.0.20"), "other"},
	})
	skipped := []string{"10.88.0.20", "10.88.0.100", "10.88.0.240", "fd88::1"}
	stored := []string{"10.88.0.50"}
	const small = "subnets: [{cidr: 10.88.0.0/24, ranges: [{from: 10.88.0.20, to: 10.88.0.21}]}]"
	for name, tt := range map[string]struct {
		spec             string
		services, claims *store
		// allocated tells whether each address is in use.
		allocated map[string]bool
		// was is the status of the stored condition, by default True. A network that isNew has no status.
		was       metav1.ConditionStatus
		isNew     bool
		skipped   []string
		condition string
	}{
		"no Service":      {spec: lan, services: storeOf(t)},
		"another subnet":  {spec: "subnets: [{cidr: 10.87.0.0/24}]"},
		"kept on eth0":    {spec: lan + "\nkeepOnEth0: [10.88.0.0/25, 'fd88::1']", skipped: skipped},
		"an invalid spec": {spec: "subnets: [{cidr: x}, {cidr: 10.88.0.0/24, exclude: [x]}]"},
		"no conflict": {spec: lan, allocated: map[string]bool{"10.88.0.21": true, "10.88.0.240": false},
			skipped: skipped, condition: "^False AddressesSkipped: LoadBalancer Services have 2 of"},
		"requested, retained, and of a former range": {spec: lan, skipped: skipped,
			allocated: map[string]bool{"10.88.0.100": true, "10.88.0.20": false, "10.88.0.240": true},
			condition: "^True AddressShared: .* have 10.88.0.20, 10.88.0.100, 10.88.0.240; .* have 2 of .*" +
				"to fix it: give the Service another address, or .*keepOnEth0.* must then request another$"},
		"only skipped addresses are left": {spec: small, allocated: map[string]bool{"10.88.0.21": false},
			skipped: skipped[:3], condition: "^True NoAddressLeft: .* in 10.88.0.0/24, .*to fix it: keep .* apart"},
		"one address is left": {spec: small, skipped: skipped[:3], condition: "^False"},
		"full without the Services": {spec: small, allocated: map[string]bool{"10.88.0.20": true, "10.88.0.21": true},
			skipped: skipped[:3], condition: "^True AddressShared: [^;]*; LoadBalancer Services have 1 of"},
		"leased": {spec: "dhcp: {}", condition: "^True AddressShared: .* have 10.88.0.240; .*DHCP server"},
		"inline": {spec: "{}", condition: "^True AddressShared: .* have 10.88.0.240; .*with addresses outside"},
		"Services forbidden": {spec: lan, services: forbid(t, services()),
			condition: "^Unknown CannotList: the operator may not list Services.*services.enabled=true"},
		"claims forbidden": {spec: "dhcp: {}", claims: forbid(t, &store{}),
			condition: "^Unknown CannotList: the operator may not list ResourceClaims"},
		"claims not listed yet": {spec: "dhcp: {}", claims: &store{}, condition: "^True Earlier"},
		"a refusal at the start": {spec: lan, services: failed(&store{}, errRefusal), was: metav1.ConditionFalse,
			skipped: stored, condition: "^False Earlier"},
		"a refusal without a stored list": {spec: lan, services: failed(&store{}, errRefusal), isNew: true,
			condition: "^Unknown CannotList: the operator may not list Services"},
		"an outage at the start": {spec: lan, services: failed(&store{}, errOutage), was: metav1.ConditionFalse,
			skipped: stored, condition: "^Unknown CannotList: the operator fails"},
		"an outage during a conflict": {spec: lan, services: failed(&store{}, errOutage), skipped: stored,
			condition: "^True Earlier"},
		"no claims during a conflict": {spec: "dhcp: {}", claims: failed(&store{}, errOutage), condition: "^True Earlier"},
		"a later outage": {spec: lan, services: failed(services(), errOutage), skipped: skipped,
			condition: "^False"},
		"a later refusal": {spec: lan, services: failed(services(), errRefusal), skipped: skipped,
			condition: "^False"},
	} {
		t.Run(name, func(t *testing.T) {
			n := networkOf(t, tt.spec)
			if !tt.isNew {
				n.Status.LoadBalancerAddresses = stored
				n.Status.Conditions = []metav1.Condition{{
					Type: v2alpha1.ConditionLoadBalancerConflict, Status: cmp.Or(tt.was, metav1.ConditionTrue), Reason: "Earlier",
				}}
			}
			allocated := map[netip.Addr]bool{}
			for text, inUse := range tt.allocated {
				allocated[netip.MustParseAddr(text)] = inUse
			}
			v := newView(cmp.Or(tt.services, services()), cmp.Or(tt.claims, claims))
			v.report(n, maps.All(allocated))
			require.Equal(t, tt.skipped, n.Status.LoadBalancerAddresses)
			require.Regexp(t, cmp.Or(tt.condition, "^$"), conditionOf(n))
			require.NotRegexp(t, `secret|\bred\b|blue`, conditionOf(n))
		})
	}
}

func TestOneTenantWithManyServices(t *testing.T) {
	const prefix, count = "fd88:aaaa:bbbb:cccc:dddd:eeee:ffff:", 20_000
	services := storeOf(t, service("admin", prefix+"ffff"))
	allocated := map[netip.Addr]bool{}
	for i := range count {
		s := service("tenant", fmt.Sprintf("%s%x", prefix, 0x1000+2*i))
		s.Name = fmt.Sprint("s", i)
		services.Put(s.Name, ofService(s))
		allocated[netip.MustParseAddr(s.Status.LoadBalancer.Ingress[0].IP)] = true
	}
	v := newView(services, &store{})
	n := networkOf(t, "subnets: [{cidr: 'fd88:aaaa:bbbb:cccc::/64'}]")
	v.report(n, maps.All(map[netip.Addr]bool{}))
	require.Len(t, n.Status.LoadBalancerAddresses, maxSkipped)
	require.Contains(t, n.Status.LoadBalancerAddresses, prefix+"ffff", "the tenant displaces nobody")
	require.True(t, strings.HasPrefix(conditionOf(n), "Unknown TooManyAddresses: LoadBalancer Services have 20001 of"))

	v.report(n, maps.All(allocated))
	require.Regexp(t, "^True AddressShared: .* and 19990 more; .*skips only 1024", conditionOf(n))
	require.Less(t, len(conditionOf(n)), 1024)

	n.Spec.Subnets[0].Ranges = []v2alpha1.AddressRange{{From: prefix + "a000", To: prefix + "a0ff"}}
	v.report(n, maps.All(map[netip.Addr]bool{}))
	require.Len(t, n.Status.LoadBalancerAddresses, maxSkipped)
	require.Contains(t, n.Status.LoadBalancerAddresses, prefix+"a0fe", "the range comes before the rest of the subnet")
	require.Regexp(t, "^False AddressesSkipped: LoadBalancer Services have 128 of", conditionOf(n))
}

// Reconciling a network reads all other networks, so a Service must not cause that for unrelated ones.
func TestOnlyAffectedNetworksChange(t *testing.T) {
	services, claims := storeOf(t, service("red", "10.88.0.20")), storeOf(t)
	networks := map[string]*network{
		"lan": networkOf(t, "subnets: [{cidr: 10.88.0.0/24}]"), "other": networkOf(t, "subnets: [{cidr: 10.89.0.0/24}]"),
		"leased": networkOf(t, "dhcp: {}"),
	}
	var last view
	affected := func() (names []string) {
		next := newView(services, claims)
		for name, n := range networks {
			if next.differsFor(n, last) {
				names = append(names, name)
			}
		}
		last = next
		return names
	}
	require.Len(t, affected(), len(networks))
	services.Put("blue", ofService(service("blue", "10.88.0.21")))
	require.Equal(t, []string{"lan"}, affected())
	claims.Put("claim", []entry{{netip.MustParseAddr("10.88.0.21"), "lan"}})
	require.Equal(t, []string{"leased"}, affected())
	services.Remove("blue")
	require.ElementsMatch(t, []string{"lan", "leased"}, affected())
}
