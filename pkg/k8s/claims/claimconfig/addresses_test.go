// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
)

// repeat writes a JSON list of n items, in which %d is the number of the item.
func repeat(n int, item string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = fmt.Sprintf(item, i+1)
	}
	return "[" + strings.Join(items, ",") + "]"
}

func TestParseAddresses(t *testing.T) {
	cfg, err := ParseDeviceConfig([]byte(`{"addresses":["192.0.2.10/24","2001:db8::1/127","192.0.2.8/31"],"routes":[{"to":"0.0.0.0/0","via":"192.0.2.1","metric":0},
		{"to":"0.0.0.0/0","via":"192.0.2.1","metric":2147483647},{"to":"::/0","via":"fe80::1"}]}`))
	require.NoError(t, err)
	require.NoError(t, cfg.Check())
	v4, v6 := netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")
	require.Equal(t, DeviceConfig{
		Addresses: []Address{{netip.MustParseAddr("192.0.2.10"), 24}, {netip.MustParseAddr("2001:db8::1"), 127}, {netip.MustParseAddr("192.0.2.8"), 31}},
		Routes: []Route{{To: v4, Via: netip.MustParseAddr("192.0.2.1")}, {To: v4, Via: netip.MustParseAddr("192.0.2.1"), Metric: 2147483647},
			{To: v6, Via: netip.MustParseAddr("fe80::1")}},
	}, cfg)
	require.Equal(t, &Network{Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24"), netip.MustParsePrefix("2001:db8::1/127"), netip.MustParsePrefix("192.0.2.8/31")},
		Routes: cfg.Routes}, cfg.InPod())
	require.Nil(t, DeviceConfig{PodIfName: "net1"}.InPod())

	for _, parameters := range []string{
		`{"network":"storage","addresses":["192.0.2.10","2001:db8::1"]}`, `{"addresses":["192.0.2.10"]}`,
		`{"addresses":` + repeat(MaxAddresses, `"192.0.2.%d/24"`) + `}`, `{"vlan":5,"addresses":["192.0.2.10/32"]}`,
		`{"routes":` + repeat(MaxRoutes, `{"to":"10.%d.0.0/16","via":"192.0.2.1"}`) + `}`,
	} {
		_, err := ParseDeviceConfig([]byte(parameters))
		require.NoError(t, err, parameters)
	}

	const form = ` must be an IP address`
	const unicast = ` cannot be assigned: it must be a unicast address, and not loopback or link-local`
	const host = ` is not a host of its subnet: the prefix length must be at least 1, and the address must not be the subnet's first address or its IPv4 broadcast address`
	const to = ` must be an address or a CIDR without host bits`
	addresses := map[string]string{
		`"192.0.2.1"`: `addresses: must be a list of 1 to 16 addresses`, `[]`: `addresses: must be a list of 1 to 16 addresses`, `{}`: `addresses: must be a list of 1 to 16 addresses`,
		`null`:                        `addresses: null is not a value; leave the field out`,
		repeat(17, `"192.0.2.%d/24"`): `addresses: must be a list of 1 to 16 addresses`,
		`["192.0.2.1/24",7]`:          `addresses[1]: must be a string`, `[null]`: `addresses[0]: must be a string`, `[["192.0.2.1"]]`: `addresses[0]: must be a string`,
		`[""]`:                                `addresses[0]: ""` + form,
		`["192.0.2.1/"]`:                      `addresses[0]: "192.0.2.1/"` + form + `; write 192.0.2.1`,
		`["192.0.2.1/33"]`:                    `addresses[0]: "192.0.2.1/33"` + form + `; write 192.0.2.1`,
		`["192.0.2.1/024"]`:                   `addresses[0]: "192.0.2.1/024"` + form + `; write 192.0.2.1`,
		`["192.0.2.1/255.255.255.0"]`:         `addresses[0]: "192.0.2.1/255.255.255.0"` + form + `; write 192.0.2.1/24`,
		`["192.0.2.01"]`:                      `addresses[0]: "192.0.2.01"` + form,
		`["::ffff:192.0.2.1"]`:                `addresses[0]: "::ffff:192.0.2.1"` + form,
		`["::ffff:192.0.2.1/120"]`:            `addresses[0]: "::ffff:192.0.2.1/120"` + form,
		`["2001:db8::1%eth0"]`:                `addresses[0]: "2001:db8::1%eth0"` + form + `; write 2001:db8::1`,
		`["` + strings.Repeat("1", 99) + `"]`: `addresses[0]: "` + strings.Repeat("1", 64) + `"` + form,
		`["0.0.0.0"]`:                         `addresses[0]: 0.0.0.0` + unicast, `["::/64"]`: `addresses[0]: ::/64` + unicast,
		`["127.0.0.1/8"]`: `addresses[0]: 127.0.0.1/8` + unicast, `["::1"]`: `addresses[0]: ::1` + unicast,
		`["224.0.0.1/24"]`: `addresses[0]: 224.0.0.1/24` + unicast, `["ff02::1"]`: `addresses[0]: ff02::1` + unicast,
		`["169.254.0.1/16"]`: `addresses[0]: 169.254.0.1/16` + unicast, `["fe80::1/64"]`: `addresses[0]: fe80::1/64` + unicast,
		`["255.255.255.255"]`: `addresses[0]: 255.255.255.255` + unicast,
		`["192.0.2.0/24"]`:    `addresses[0]: 192.0.2.0/24` + host, `["192.0.2.255/24"]`: `addresses[0]: 192.0.2.255/24` + host,
		`["2001:db8::/64"]`: `addresses[0]: 2001:db8::/64` + host, `["192.0.2.1/0"]`: `addresses[0]: 192.0.2.1/0` + host,
		`["192.0.2.1/24","192.0.2.1/25"]`:         `addresses[1]: 192.0.2.1 is given twice`,
		`["192.0.2.1","192.0.2.1"]`:               `addresses[1]: 192.0.2.1 is given twice`,
		`["192.0.2.1/24","2001:db8::1"]`:          `addresses[1]: 192.0.2.1/24 and 2001:db8::1: either all addresses need a prefix length, or none if the claim names a network`,
		`["192.0.2.1","2001:db8::1","192.0.2.2"]`: `addresses: a device on a network can have at most one address of each family`,
	}
	for written, want := range addresses {
		_, err := ParseDeviceConfig([]byte(`{"addresses":` + written + `}`))
		require.EqualError(t, err, want, written)
	}
	for written, want := range map[string]string{
		`{}`: `routes: must be a list of 1 to 64 routes`, `[]`: `routes: must be a list of 1 to 64 routes`,
		repeat(65, `{"to":"10.%d.0.0/16","via":"192.0.2.1"}`): `routes: must be a list of 1 to 64 routes`,
		`["10.0.0.0/8"]`: `routes[0]: must be an object with the fields to, via and metric`, `[null]`: `routes[0]: must be an object with the fields to, via and metric`,
		`[{"to":"10.0.0.0/8","via":"192.0.2.1","table":7}]`:                             `routes[0]: unknown field "table", allowed are metric, preferred, to and via`,
		`[{"TO":"10.0.0.0/8","via":"192.0.2.1"}]`:                                       `routes[0]: unknown field "TO", allowed are metric, preferred, to and via`,
		`[{"to":"10.0.0.0/8","to":"11.0.0.0/8","via":"192.0.2.1"}]`:                     `routes[0]: field "to" is given twice`,
		`[{"to":null,"via":"192.0.2.1"}]`:                                               `routes[0]: to: null is not a value; leave the field out`,
		`[{"via":"192.0.2.1"}]`:                                                         `routes[0].to: is missing`,
		`[{"to":7,"via":"192.0.2.1"}]`:                                                  `routes[0].to: must be a string`,
		`[{"to":"10.0.0.0/8","via":["192.0.2.1"]}]`:                                     `routes[0].via: must be a string`,
		`[{"to":"10.0.0.1/8","via":"192.0.2.1"}]`:                                       `routes[0].to: "10.0.0.1/8"` + to + `; write 10.0.0.0/8`,
		`[{"to":"10.0.0.0 255.240.0.0"}]`:                                               `routes[0].to: "10.0.0.0 255.240.0.0"` + to + `; write 10.0.0.0/12`,
		`[{"to":"default","via":"192.0.2.1"}]`:                                          `routes[0].to: "default"` + to + `; write 0.0.0.0/0 or ::/0`,
		`[{"to":"::ffff:10.0.0.0/104","via":"192.0.2.1"}]`:                              `routes[0].to: "::ffff:10.0.0.0/104"` + to,
		`[{"to":"10.0.0.0/8","via":"192.0.2.1/24"}]`:                                    `routes[0].via: "192.0.2.1/24"` + form + `; write 192.0.2.1`,
		`[{"to":"::/0","via":"fe80::1%eth0"}]`:                                          `routes[0].via: "fe80::1%eth0"` + form + `; write fe80::1`,
		`[{"to":"10.0.0.0/8","via":"::ffff:192.0.2.1"}]`:                                `routes[0].via: "::ffff:192.0.2.1"` + form,
		`[{"to":"10.0.0.0/8","via":"2001:db8::1"}]`:                                     `routes[0].via: 2001:db8::1 is not of the family of 10.0.0.0/8`,
		`[{"to":"10.0.0.0/8","via":"192.0.2.1","metric":-1}]`:                           `routes[0].metric: -1 is not a whole number from 0 to 2147483647`,
		`[{"to":"10.0.0.0/8","via":"192.0.2.1","metric":2147483648}]`:                   `routes[0].metric: 2147483648 is not a whole number from 0 to 2147483647`,
		`[{"to":"10.0.0.0/8","via":"192.0.2.1","metric":1.5}]`:                          `routes[0].metric: 1.5 is not a whole number from 0 to 2147483647`,
		`[{"to":"10.0.0.0/8","via":"192.0.2.1","metric":"7"}]`:                          `routes[0].metric: "7" is not a whole number from 0 to 2147483647; remove the quotes and write 7`,
		`[{"to":"10.0.0.0/8","via":"192.0.2.1"},{"to":"10.0.0.0/8","via":"192.0.2.2"}]`: `routes[1]: there is another route to 10.0.0.0/8 with the same metric`,
		`[{"to":"::/0","via":"fe80::1","metric":1024},{"to":"::/0","via":"fe80::2"}]`:   `routes[1]: there is another route to ::/0 with the same metric`,
	} {
		_, err := ParseDeviceConfig([]byte(`{"routes":` + written + `}`))
		require.EqualError(t, err, want, written)
	}
	for written, want := range map[string]string{
		`{"network":"storage","addresses":["192.0.2.1/24"]}`:                     `addresses[0]: 192.0.2.1/24 has a prefix length, which network storage sets; write the address alone: 192.0.2.1`,
		`{"network":"storage","routes":[{"to":"10.0.0.0/8","via":"192.0.2.1"}]}`: `routes: cannot be combined with network storage, which sets them; leave one of them out`,
	} {
		_, err := ParseDeviceConfig([]byte(written))
		require.EqualError(t, err, want, written)
	}
}

// Inline IP configuration is checked for consistency once it is complete, and again in a record.
func TestCheckByHand(t *testing.T) {
	for written, want := range map[string]string{
		`{"addresses":["192.0.2.10"]}`:                                                       `addresses[0]: 192.0.2.10 has no prefix length, which is required without a network; name the network, or add the length`,
		`{"routes":[{"to":"10.0.0.0/8","via":"192.0.2.1"}]}`:                                 `routes[0].to: 10.0.0.0/8 needs an IPv4 address on the device; add one to addresses`,
		`{"addresses":["192.0.2.10/24"],"routes":[{"to":"10.0.0.0/8","via":"192.0.2.255"}]}`: `routes[0].via: 192.0.2.255 must not be a network or broadcast address`,
		`{"addresses":["192.0.2.10/24"],"routes":[{"to":"10.0.0.0/8","via":"192.0.2.0"}]}`:   `routes[0].via: 192.0.2.0 must not be a network or broadcast address`,
		`{"addresses":["192.0.2.10/24"],"routes":[{"to":"10.0.0.0/8","via":"192.0.2.10"}]}`:  `routes[0].via: 192.0.2.10 is an address of the device itself; use another host of its subnet`,
		`{"addresses":["192.0.2.10/24"],"routes":[{"to":"192.0.2.0/24","via":"192.0.2.1"}]}`: `routes[0].to: 192.0.2.0/24 is the subnet of the address 192.0.2.10/24, which has a route of its own; leave it out`,
	} {
		cfg, err := ParseDeviceConfig([]byte(written))
		require.NoError(t, err, "others may say what is missing: %s", written)
		require.EqualError(t, cfg.CheckTogether(), want, written)
		require.EqualError(t, cfg.Check(), want, written)
	}
}

// The record holds the requested addresses and routes, up to the limits. An older agent must not mistake it for a
// record without them.
func TestRecordWithAddresses(t *testing.T) {
	addresses := repeat(MaxAddresses, `"2001:db8:ffff:ffff:ffff:ffff:ffff:%d/112"`)
	routes := repeat(MaxRoutes, `{"to":"2001:db8:eeee:eeee:eeee:eeee:eeee:%d/128","via":"2001:db8:ffff:ffff:ffff:ffff:ffff:ffff","metric":2147483647}`)
	cfg, err := ParseDeviceConfig([]byte(`{"podIfName":"0123456789abcde","vlan":4094,"addresses":` + addresses + `,"routes":` + routes + `}`))
	require.NoError(t, err)
	r := validRecord()
	r.Config = cfg
	raw, err := json.Marshal(r)
	require.NoError(t, err)
	require.Less(t, len(raw), resourceapi.AllocatedDeviceStatusDataMaxLength-1024, "what a device has to remember has room")
	got, err := DecodeRecord(raw)
	require.NoError(t, err)
	require.Equal(t, r, got)

	r.Config = DeviceConfig{Network: "storage", Joined: &Network{VLAN: 5}, Addresses: []Address{{netip.MustParseAddr("192.0.2.1"), -1}}}
	require.Equal(t, DeviceConfig{Network: "storage", Addresses: r.Config.Addresses}, r.Config.Asked())
	for _, raw := range []string{
		`{"version":3,"manager":"m","podUID":"p","bootID":"b","device":{},"config":{"addresses":["127.0.0.1/8"]}}`,
		`{"version":3,"manager":"m","podUID":"p","bootID":"b","device":{},"config":{"addresses":["192.0.2.1"]}}`,
		`{"version":3,"manager":"m","podUID":"p","bootID":"b","device":{},"config":{"addresses":["192.0.2.1/x"]}}`,
		`{"version":3,"manager":"m","podUID":"p","bootID":"b","device":{},"config":{"routes":[{"to":"10.0.0.1/8","via":"fe80::1"}]}}`,
		`{"version":3,"manager":"m","podUID":"p","bootID":"b","device":{},"config":{"routes":[{}]}}`,
	} {
		_, err := DecodeRecord([]byte(raw))
		require.Error(t, err, raw)
	}
}

// A device's main-table routes are known for inline configuration and allocated addresses. Before allocation, only the
// routes that do not depend on the addresses are known.
func TestMainRoutes(t *testing.T) {
	prefix := netip.MustParsePrefix
	addr := netip.MustParseAddr
	byHand, err := ParseDeviceConfig([]byte(`{"routes":[{"to":"10.0.0.0/8","via":"192.0.2.1"},{"to":"::/0","via":"fe80::1"},{"to":"2001:db8::/32","via":"fe80::1","metric":7}]}`))
	require.NoError(t, err)
	require.Equal(t, []RouteKey{{To: prefix("10.0.0.0/8"), Metric: 0}, {To: prefix("::/0"), Metric: 1024}, {To: prefix("2001:db8::/32"), Metric: 7}}, byHand.MainRoutes())
	require.Empty(t, DeviceConfig{}.MainRoutes())

	network := &Network{Routes: []Route{{To: prefix("10.0.0.0/8"), Via: addr("192.0.2.1"), Metric: 5}}}
	joined := DeviceConfig{Network: "storage", Joined: network}
	require.Equal(t, []RouteKey{{To: prefix("10.0.0.0/8"), Metric: 5}}, joined.MainRoutes())
	network.PolicyRouting = true
	require.Empty(t, joined.MainRoutes(), "they are in another table")

	joined.Joined = &Network{Offer: &Offer{
		Subnets: []Subnet{{Prefix: prefix("192.0.2.0/24"), Gateway: addr("192.0.2.1")}, {Prefix: prefix("198.51.100.0/24"), Gateway: addr("198.51.100.1")},
			{Prefix: prefix("2001:db8::/64")}},
		Routes: []Route{{To: prefix("10.0.0.0/8")}, {To: prefix("11.0.0.0/8"), Via: addr("192.0.2.2")}, {To: prefix("2001:db8:1::/48"), Via: addr("2001:db8::1"), Metric: 3},
			{To: prefix("2001:db8:2::/48")}},
	}}
	require.Equal(t, []RouteKey{{To: prefix("10.0.0.0/8"), Metric: 0}, {To: prefix("2001:db8:1::/48"), Metric: 3}}, joined.MainRoutes(),
		"which subnet a device is in, and so has the router of, is not known, and one without a gateway has no route by it")
	joined.Joined.Offer.Subnets = joined.Joined.Offer.Subnets[:2]
	require.Equal(t, []RouteKey{{To: prefix("10.0.0.0/8"), Metric: 0}}, joined.MainRoutes(), "a family without a subnet has no routes")
}
