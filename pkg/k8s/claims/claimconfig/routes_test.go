// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"encoding/json"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSpellingsOfParameters(t *testing.T) {
	for typed, canonical := range map[string]string{
		`{"addresses":["FD00::5/64"]}`:                   `{"addresses":["fd00::5/64"]}`,
		`{"ipv6Addr":"fd00:0:0:0:0:0:0:0005"}`:           `{"ipv6Addr":"fd00::5"}`,
		`{"routes":[{"to":"FD00::1","via":"FE80::01"}]}`: `{"routes":[{"to":"fd00::1/128","via":"fe80::1"}]}`,
		`{"mac":"2:0:5E:10:0:1"}`:                        `{"mac":"02:00:5e:10:00:01"}`,
	} {
		got, err := ParseDeviceConfig([]byte(typed))
		require.NoError(t, err)
		want, err := ParseDeviceConfig([]byte(canonical))
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	for typed, message := range map[string]string{
		`{"vlan":"100"}`:                            "remove the quotes and write 100",
		`{"mtu":"9000"}`:                            "remove the quotes and write 9000",
		`{"rdma":"true"}`:                           "remove the quotes and write true",
		`{"addresses":["fd00::5/64 "]}`:             "write fd00::5/64",
		`{"addresses":["fd00::5/64","FD00::5/64"]}`: "fd00::5 is given twice",
	} {
		_, err := ParseDeviceConfig([]byte(typed))
		require.ErrorContains(t, err, message)
	}
}

func TestRecordWithRoutes(t *testing.T) {
	const inline = `{"addresses":["192.0.2.10/24","fd00::5/128"],"routes":[`
	const joined = `{"network":"n","joined":{"addresses":["192.0.2.10/24","fd00::5/64"],"routes":[`
	for _, stored := range []string{
		inline + `{"to":"10.0.0.0/8","via":"192.0.2.1"},{"to":"::/0","via":"fe80::1"}]}`,
		inline + `{"to":"10.0.0.0/8","via":"192.0.3.1"}]}`,
		inline + `{"to":"10.0.0.0/8","via":"0.0.0.0"}]}`,
		inline + `{"to":"224.0.0.0/4"}]}`,
		joined + `{"to":"10.0.0.0/8","via":"192.0.2.1"}]}}`,
		joined + `{"to":"::/0","via":"fe80::1","onLink":true}]}}`,
		joined + `{"to":"224.0.0.0/4"}]}}`,
		joined + `],"outsideRanges":true}}`,
	} {
		r := validRecord()
		r.Config = DeviceConfig{}
		require.NoError(t, json.Unmarshal([]byte(stored), &r.Config))
		raw, err := json.Marshal(r)
		require.NoError(t, err)
		_, err = DecodeRecord(raw)
		require.NoError(t, err, stored)
	}
}

func TestRoutesInVRFAreNotInMainTable(t *testing.T) {
	route := Route{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("192.0.2.1")}
	config := DeviceConfig{Network: "red", Joined: &Network{Routes: []Route{route}}}
	require.Empty(t, config.VRFRoutes())
	config.Joined.Link = &LinkSettings{VRF: VRF{Name: "red"}}
	require.Empty(t, config.MainRoutes())
	require.Equal(t, []RouteKey{route.Key()}, config.VRFRoutes())
}
