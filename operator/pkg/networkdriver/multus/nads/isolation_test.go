// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

func (f *fixture) annotate(name, key, value string) {
	nad := newNAD()
	require.NoError(f, f.Get(f.Context(), keyOf(name), nad))
	nad.SetAnnotations(map[string]string{key: value})
	require.NoError(f, f.Update(f.Context(), nad))
}

func (f *fixture) templateOf(name string) *template {
	t := &template{}
	require.NoError(f, f.Get(f.Context(), keyOf(name), t))
	return t
}

func TestEditKeepsTheAdministratorsSettings(t *testing.T) {
	f := newFixture(t, false)
	f.migrate(true, f.put("red/a", inRange("10.1.0.0/24"), ""))
	n := f.networkOf("red/a")
	n.Spec.AddressOwner = v2alpha1.AddressOwnerVirtualMachine
	n.Spec.DuplicateAddressDetection = v2alpha1.DetectionPrevent
	n.Spec.Subnets[0].StaticRanges = []v2alpha1.AddressRange{{From: "10.1.0.5", To: "10.1.0.9"}}
	require.NoError(t, f.Update(t.Context(), n))

	f.put("red/a", inRange("10.1.0.0/23"), "")
	n.Spec.Subnets[0].CIDR = "10.1.0.0/23"
	require.Equal(t, n.Spec, f.converge()[0].Spec)
	f.requireConverted("red/a", "10.1.0.0/23")

	f.put("red/a", `"ipam": {}`, "")
	f.converge()
	require.Contains(t, f.events["red/a"], "add the annotation "+multus.AddressOwnerAnnotation)
	require.Equal(t, n.Spec, f.networkOf("red/a").Spec)

	f.put("red/a", inRange("10.1.0.0/23"), "")
	f.annotate("red/a", multus.AddressOwnerAnnotation, v2alpha1.AddressOwnerPod)
	n.Spec.AddressOwner = ""
	require.Equal(t, n.Spec, f.converge()[0].Spec)
}

func TestChosenMACAddressesNeedTheAdministratorsNetwork(t *testing.T) {
	f := newFixture(t, false)
	allowMAC := func(nad string) {
		n := f.networkOf(nad)
		n.Spec.AllowChosenMAC = true
		require.NoError(t, f.Update(t.Context(), n))
		f.converge()
	}
	f.put("blue/a", inRange("10.2.0.0/24"), "")
	f.converge()
	allowMAC("blue/a")
	require.False(t, f.networkOf("blue/a").Spec.AllowChosenMAC, "any tenant can join the operator's network")

	f.migrate(true, f.put("red/a", inRange("10.1.0.0/24"), ""))
	allowMAC("red/a")
	f.put("red/b", inRange("10.1.0.0/24"), "")
	f.converge()
	require.True(t, f.networkOf("red/b").Spec.AllowChosenMAC)
}

func TestEditHidesNoNetworkFromPolicies(t *testing.T) {
	for name, want := range map[string][]string{"red/guarded": nil, "red/other": {"red/other"}} {
		f := newFixture(t, true)
		f.create(&network{ObjectMeta: metav1.ObjectMeta{Name: "guarded"}})
		f.migrate(true, f.put(name, inRange("10.1.0.0/24"), ""))
		f.put(name, inRange("10.1.0.0/24"), v2alpha1.PolicyStrict)
		f.converge()
		require.Equal(t, want, f.networkOf(name).Spec.Policy.Attachments)
	}
}

func TestFinalizers(t *testing.T) {
	f := newFixture(t, false)
	nad := &unstructured.Unstructured{Object: f.put("red/a", inRange("10.1.0.0/24"), "").Content}
	for _, object := range []client.Object{f.converge()[0], f.templateOf("red/a")} {
		object.SetFinalizers([]string{"example.com/keep"})
		require.NoError(t, f.Update(t.Context(), object))
	}
	require.NoError(t, f.Delete(t.Context(), nad))
	f.converge()
	f.put("red/a", inRange("10.2.0.0/24"), "")
	f.converge()
	require.Contains(t, f.events["red/a"], "remove that template's finalizers")

	kept := f.templateOf("red/a")
	kept.Finalizers = nil
	require.NoError(t, f.Update(t.Context(), kept))
	f.converge()
	f.requireConverted("red/a", "10.2.0.0/24")
}

func TestOnlyTheAdministratorProvidesGateway(t *testing.T) {
	const ipam = `"ipam": {"type": "whereabouts", "range": "10.5.0.0/24", `
	const clients, vpn = ipam + `"range_end": "10.5.0.100", "gateway": "10.5.0.254"}`, ipam + `"range_start": "10.5.0.254"}`
	for _, order := range [][]string{{clients, vpn}, {vpn, clients}} {
		f := newFixture(t, false)
		f.put("red/a", order[0], "")
		f.converge()
		f.put("blue/a", order[1], "")
		f.converge()
		require.Contains(t, f.events["blue/a"], errOverlap.Error())
	}
	f := newFixture(t, false)
	f.migrate(true, f.put("red/a", vpn, ""))
	f.put("blue/a", clients, "")
	f.converge()
	f.requireConverted("blue/a", "10.5.0.0/24")
}

func TestNADWithTheNameOfNetwork(t *testing.T) {
	f := newFixture(t, true)
	f.put("default/a", inRange("10.1.0.0/24"), "")
	f.put("red/guarded", inRange("10.2.0.0/24"), "")
	f.converge()
	f.create(&network{ObjectMeta: metav1.ObjectMeta{Name: "guarded"}, Spec: networkSpec{
		NamespaceSelector: &v2alpha1.LabelSelector{}, Policy: &v2alpha1.PolicyEnforcement{},
	}})
	f.put("red/guarded", inRange("10.2.0.0/23"), "")
	f.put("blue/guarded", inRange("10.3.0.0/24"), "")
	f.converge()
	f.requireConverted("red/guarded", "10.2.0.0/23")
	require.Contains(t, f.events["blue/guarded"], errNameOfNetwork.Error())

	f.put("red/guarded", inRange("10.1.0.0/24"), "")
	f.converge()
	require.Contains(t, f.events["red/guarded"], errNameOfNetwork.Error())
	require.Equal(t, []string{"default/a"}, attachmentsOf(f.networkOf("default/a")))
}

func TestKeptRangeDisablesNoNetwork(t *testing.T) {
	const ipam = `"ipam": {"type": "whereabouts", "range": "10.5.0.0/24", `
	f := newFixture(t, false)
	f.migrate(true, f.put("red/a", `"master": "eth1.5", `+ipam+`"range_end": "10.5.0.50"}`, ""))
	n := f.networkOf("red/a")
	n.Spec.Subnets[0].StaticRanges = []v2alpha1.AddressRange{{From: "10.5.0.200", To: "10.5.0.220"}}
	require.NoError(t, f.Update(t.Context(), n))
	f.put("blue/a", ipam+`"range_start": "10.5.0.200"}`, "")
	f.converge()
	f.put("red/a", ipam+`"range_end": "10.5.0.50"}`, "")
	f.converge()
	require.False(t, f.networkOf("red/a").HasOverlap([]network{*f.networkOf("blue/a")}, nil))
}

func TestNADKeepsTheFormOfItsVLAN(t *testing.T) {
	for _, parents := range [][]string{{"eth2", "eth2.3"}, {"eth2.3", "eth2"}} {
		f := newFixture(t, false)
		f.put("red/a", `"type": "ipvlan", "master": "eth2.3", `+inRange("10.1.0.0/24"), "")
		for i, parent := range parents {
			f.create(&resourceapi.DeviceClass{ObjectMeta: metav1.ObjectMeta{Name: parent, Annotations: map[string]string{
				multus.ClassNamespacesAnnotation: "*", multus.ClassDeviceAnnotation: "ipvlan " + parent + " L2",
				multus.ClassPoolsAnnotation: fmt.Sprint("pool", i),
			}}})
			f.converge()
			require.Equal(t, []string{"pool0"}, f.networkOf("red/a").Spec.Pools)
		}
		f.put("blue/copy", `"type": "ipvlan", "master": "eth2.3", `+inRange("10.1.0.0/24"), "")
		require.Len(t, f.converge(), 1)
		f.requireConverted("blue/copy", "10.1.0.0/24")
	}
}

// frozen is a cache that returns its first list of some kinds again and again.
type frozen struct {
	client.Reader
	lists []client.ObjectList
}

func (c frozen) List(ctx context.Context, list client.ObjectList, options ...client.ListOption) error {
	for _, old := range c.lists {
		if reflect.TypeOf(old) == reflect.TypeOf(list) {
			reflect.ValueOf(list).Elem().Set(reflect.ValueOf(old).Elem())
			return nil
		}
	}
	return c.Reader.List(ctx, list, options...)
}

func TestLaggingCache(t *testing.T) {
	t.Log("The cache lacks the reconciler's own writes.")
	f := newFixture(t, false)
	f.reconciler.cache = frozen{f, []client.ObjectList{
		&v2alpha1.CiliumNetworkDriverNetworkList{}, &resourceapi.ResourceClaimTemplateList{},
	}}
	f.put("red/a", inRange("10.1.0.0/24"), "")
	f.pass()
	f.put("blue/a", inRange("10.1.0.0/23"), "")
	require.Len(t, f.converge(), 1)
	require.Contains(t, f.events["blue/a"], errOverlap.Error())

	t.Log("The cache has the administrator's output, but not the version of the NAD from which that was converted.")
	f = newFixture(t, false)
	old := unstructured.Unstructured{Object: f.put("red/a", inRange("10.1.0.0/24"), "").Content}
	f.reconciler.cache = frozen{f, []client.ObjectList{&unstructured.UnstructuredList{Items: []unstructured.Unstructured{old}}}}
	f.migrate(true, f.put("red/a", inRange("10.1.0.0/23"), ""))
	f.pass()
	require.False(t, isLive(f.templateOf("red/a")))
	require.Equal(t, "10.1.0.0/23", f.networkOf("red/a").Spec.Subnets[0].CIDR)
}

// countedGets counts the reads of single objects.
type countedGets struct {
	client.Reader
	count int
}

func (c *countedGets) Get(ctx context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	c.count++
	return c.Reader.Get(ctx, key, into)
}

// A pass must not try each edit of a backlog whose NADs have been deleted meanwhile.
func TestOutdatedBacklog(t *testing.T) {
	f := newFixture(t, false)
	cached := &unstructured.UnstructuredList{}
	for i := range 2 * maxExchange {
		f.put(fmt.Sprint("blue/a", i), `"mtu": 1400`, "")
	}
	f.converge()
	for i := range 2 * maxExchange {
		edited := f.put(fmt.Sprint("blue/a", i), `"mtu": 1300`, "")
		cached.Items = append(cached.Items, unstructured.Unstructured{Object: edited.Content})
	}
	require.NoError(t, f.DeleteAllOf(t.Context(), newNAD(), client.InNamespace("blue")))
	api := &countedGets{Reader: f}
	f.reconciler.cache = frozen{f, []client.ObjectList{cached}}
	f.reconciler.api = api
	f.pass()
	require.Positive(t, api.count)
	require.Less(t, api.count, maxExchange)
}

func TestEditCarriesNoChosenMACIntoAnotherVLAN(t *testing.T) {
	for _, allowed := range []bool{true, false} {
		f := newFixture(t, false)
		f.migrate(true, f.put("red/a", `"master": "eth1.10", `+inRange("10.1.0.0/24"), ""))
		n := f.networkOf("red/a")
		n.Spec.AllowChosenMAC = allowed
		require.NoError(t, f.Update(t.Context(), n))
		f.put("red/a", `"master": "eth1.10", `+inRange("10.1.0.0/23"), "")
		f.converge()
		f.requireConverted("red/a", "10.1.0.0/23")

		f.put("red/a", `"master": "eth1.20", `+inRange("10.1.0.0/23"), "")
		require.Len(t, f.converge(), 1)
		require.Equal(t, allowed, f.networkOf("red/a").Spec.Vlan == 10)
		require.Equal(t, allowed, strings.Contains(f.events["red/a"], "--allow-mac=false"))
	}
}

// The check for overlaps sees two L2 segments in the two forms of a VLAN, so a tenant must not get the second form.
func TestVLANHasOneForm(t *testing.T) {
	for _, masters := range [][2]string{{"macvlan", "ipvlan"}, {"ipvlan", "macvlan"}} {
		f := newFixture(t, false)
		f.create(&resourceapi.DeviceClass{ObjectMeta: metav1.ObjectMeta{Name: "tagged", Annotations: map[string]string{
			multus.ClassNamespacesAnnotation: "*", multus.ClassDeviceAnnotation: "ipvlan eth1.3 L2",
			multus.ClassPoolsAnnotation: "tagged",
		}}})
		put := func(name, kind, cidr string) {
			f.put(name, `"type": "`+kind+`", "master": "eth1.3", `+inRange(cidr), "")
			f.converge()
		}
		put("red/a", masters[0], "10.1.0.0/24")
		put("blue/a", masters[1], "10.2.0.0/24")
		require.Contains(t, f.events["blue/a"], errOtherForm.Error())
		put("blue/a", masters[0], "10.2.0.0/24")
		f.requireConverted("blue/a", "10.2.0.0/24")
	}
}

// countedWrites counts all writes.
type countedWrites struct {
	client.Writer
	count *int
}

func (c countedWrites) Create(ctx context.Context, o client.Object, options ...client.CreateOption) error {
	*c.count++
	return c.Writer.Create(ctx, o, options...)
}

func (c countedWrites) Update(ctx context.Context, o client.Object, options ...client.UpdateOption) error {
	*c.count++
	return c.Writer.Update(ctx, o, options...)
}

func (c countedWrites) Delete(ctx context.Context, o client.Object, options ...client.DeleteOption) error {
	*c.count++
	return c.Writer.Delete(ctx, o, options...)
}

// Edits that can only take effect together must not make a pass long, because other namespaces wait for its end.
func TestEditsThatNeedEachOtherTakeTurns(t *testing.T) {
	const nads, writesOfOneEdit = maxExchange + 8, 5
	for name, cidrOf := range map[string]func(nad, version int) string{
		"each takes the next range": func(i, version int) string { return fmt.Sprintf("10.1.%d.0/24", (i+version)%nads) },
		"all share a range":         func(_, version int) string { return fmt.Sprintf("10.1.0.0/%d", 24-version) },
	} {
		f := newFixture(t, false)
		writes := 0
		f.reconciler.writer = countedWrites{f, &writes}
		f.reconciler.dryRunner = countedWrites{f.reconciler.dryRunner, &writes}
		for version := range 2 {
			for i := range nads {
				f.put(fmt.Sprint("blue/a", i), fmt.Sprintf(`"mtu": %d, `, 1400+version)+inRange(cidrOf(i, version)), "")
			}
			for passes := 0; passes == 0 || writes > 0; passes++ {
				require.Less(t, passes, 2*nads, name)
				writes = 0
				clear(f.reconciler.pausedUntil)
				f.pass()
				require.LessOrEqual(t, writes, (maxExchange+1)*writesOfOneEdit, name)
			}
			for i := range nads {
				f.requireConverted(fmt.Sprint("blue/a", i), cidrOf(i, version))
			}
		}
	}
}

func TestConversionsAreRationed(t *testing.T) {
	f := newFixture(t, false)
	padding := `, "description": "` + strings.Repeat("x", conversionLimit) + `"`
	put := func(bits int) {
		for i := range 3 {
			f.put(fmt.Sprint("blue/n", i), inRange(fmt.Sprintf("10.%d.0.0/%d", i, bits))+padding, "")
		}
	}
	converted := func() (count int) {
		for _, n := range f.reconciler.converted {
			if n.key.Namespace == "blue" && n.err == nil {
				count++
			}
		}
		return count
	}
	put(24)
	f.put("red/a", inRange("10.9.0.0/24"), "")
	f.pass()
	f.requireConverted("red/a", "10.9.0.0/24")
	require.Equal(t, 1, converted())
	require.Empty(t, f.events["blue/n2"], "waiting is no refusal")
	require.Contains(t, f.reconciler.pausedUntil, "blue")
	f.reconciler.pausedUntil["blue"] = time.Now().Add(time.Hour) // A slow machine can outlast the real pause.
	f.pass()
	require.Equal(t, 1, converted(), "a paused namespace gets no conversion")
	for range 2 {
		clear(f.reconciler.pausedUntil)
		f.pass()
	}
	require.Len(t, f.converge(), 4)

	put(25)
	f.pass()
	require.Equal(t, 1, converted())
	require.Equal(t, "10.2.0.0/24", f.networkOf("blue/n2").Spec.Subnets[0].CIDR, "the previous version stays")
	for range 2 {
		clear(f.reconciler.pausedUntil)
		f.pass()
	}
	require.Len(t, f.converge(), 4)
	f.requireConverted("blue/n2", "10.2.0.0/25")
}

func TestEditKeepsButCannotMoveLiftedCheck(t *testing.T) {
	for field, lifted := range map[string]networkSpec{
		"allowSpoofing":        {AllowSpoofing: true},
		"allowInfrastructure":  {AllowInfrastructure: true},
		"interface.forwarding": {Interface: &v2alpha1.NetworkInterface{Forwarding: new(true)}},
	} {
		f := newFixture(t, false)
		f.migrate(true, f.put("red/a", inRange("10.1.0.0/24"), ""))
		n := f.networkOf("red/a")
		n.Spec.AllowSpoofing = lifted.AllowSpoofing
		n.Spec.Interface = lifted.Interface
		n.Spec.AllowInfrastructure = lifted.AllowInfrastructure
		require.NoError(t, f.Update(t.Context(), n))
		f.put("red/a", inRange("10.1.0.0/23"), "")
		f.converge()
		f.requireConverted("red/a", "10.1.0.0/23")
		require.Equal(t, field, liftedCheck(&f.networkOf("red/a").Spec))

		f.put("red/a", inRange("10.1.0.0/23")+`, "master": "eth1.20"`, "")
		f.converge()
		require.Contains(t, f.events["red/a"], "remove spec."+field)
		require.Zero(t, f.networkOf("red/a").Spec.Vlan)
	}
}

func TestWaitingNADKeepsBestEffort(t *testing.T) {
	f := newFixture(t, true)
	f.put("red/a", inRange("10.1.0.0/24"), v2alpha1.PolicyBestEffort)
	f.converge()
	clear(f.reconciler.converted) // as after a restart
	f.reconciler.pausedUntil["red"] = time.Now().Add(time.Hour)
	f.pass()
	require.Equal(t, v2alpha1.PolicyBestEffort, f.networkOf("red/a").Spec.Policy.Mode)
}
