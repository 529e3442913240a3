// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package crdschema

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// echo answers with the request's body.
type echo struct{}

func (echo) RoundTrip(request *http.Request) (*http.Response, error) {
	return &http.Response{Body: request.Body, ContentLength: request.ContentLength}, nil
}

func TestRestrictWrites(t *testing.T) {
	var g Watcher
	g.state.Set(State{Known: true, absent: []absentField{
		{newerField{"Thing", "spec.items.new", refuse}, "things"}, {newerField{"Thing", "status.note", omit}, "things"},
	}})
	const (
		things, refused = "/apis/cilium.io/v2alpha1/things", ""
		withNew         = `{"spec":{"items":[{"old":1},{"new":true}]}}`
	)
	for name, test := range map[string]struct{ path, body, want string }{
		"older fields":   {things, `{"spec":{"big":9007199254740993,"items":[{"old":1}]}}`, "same"},
		"refused":        {things, withNew, refused},
		"in a namespace": {"/apis/cilium.io/v2alpha1/namespaces/a/things/b", withNew, refused},
		"removal":        {things + "/a", `{"spec":{"items":[{"new":null}]}}`, `{"spec":{"items":[{}]}}`},
		"omitted":        {things + "/a/status", `{"status":{"note":"a","old":1}}`, `{"status":{"old":1}}`},
		"ignored spec":   {things + "/a/status", withNew, "same"},
		"other resource": {"/apis/cilium.io/v2alpha1/others/things", withNew, "same"},
		"other group":    {"/apis/example.com/v1/things", withNew, "same"},
		"patch above": {things + "/a/status", `[{"op":"add","path":"/status","value":{"note":"a","old":1}}]`,
			`[{"op":"add","path":"/status","value":{"old":1}}]`},
		"patch of the field": {things + "/a/status", `[{"op":"add","path":"/status/note","value":"a"}]`, `[]`},
		"patch of an item":   {things + "/a", `[{"op":"add","path":"/spec/items/-","value":{"new":1}}]`, refused},
		"patch below":        {things + "/a", `[{"op":"add","path":"/spec/items/0/new/x","value":1}]`, refused},
		"patch beside":       {things + "/a", `[{"op":"add","path":"/spec/others","value":{"new":1}}]`, "same"},
		"test":               {things + "/a", `[{"op":"test","path":"/spec/items/0/new","value":1}]`, "same"},
	} {
		t.Run(name, func(t *testing.T) {
			request := httptest.NewRequest(http.MethodPatch, test.path, strings.NewReader(test.body))
			if strings.HasPrefix(test.body, "[") {
				request.Header.Set("Content-Type", string(types.JSONPatchType))
			}
			response, err := restricted{&g, echo{}}.RoundTrip(request)
			if test.want == refused {
				require.ErrorContains(t, err, "the CRD of Thing is outdated and would drop the field spec.items.new; repair")
				return
			}
			require.NoError(t, err)
			sent, err := io.ReadAll(response.Body)
			require.NoError(t, err)
			require.Equal(t, strings.Replace(test.want, "same", test.body, 1), string(sent))
			require.Len(t, sent, int(response.ContentLength))
		})
	}
}

func TestOmit(t *testing.T) {
	var g Watcher
	g.state.Set(State{Known: true, absent: []absentField{
		{newerField: newerField{v2alpha1.NetworkKind, "spec.dhcp.useRoutes", omit}},
		{newerField: newerField{v2alpha1.NetworkKind, "spec.vlan", refuse}},
		{newerField: newerField{v2alpha1.AddressKind, "spec.pools", omit}},
	}})
	network := &v2alpha1.CiliumNetworkDriverNetwork{Spec: v2alpha1.CiliumNetworkDriverNetworkSpec{
		Vlan: 7, Pools: []string{"a"}, DHCP: &v2alpha1.NetworkDHCP{UseRoutes: true},
	}}
	want := network.DeepCopy()
	want.Spec.DHCP.UseRoutes = false
	for _, paths := range [][]string{{"spec.dhcp.useRoutes"}, nil} {
		omitted, err := g.Omit(v2alpha1.NetworkKind, network)
		require.NoError(t, err)
		require.Equal(t, paths, omitted)
		require.Equal(t, want, network)
	}
}
