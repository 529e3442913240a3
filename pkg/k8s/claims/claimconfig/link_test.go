// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each line of a golden file has a setting that the version before does not know.
func TestGoldenRecords(t *testing.T) {
	for version := 7; version <= 12; version++ {
		golden, err := os.ReadFile(fmt.Sprintf("testdata/records-version%d.jsonl", version))
		require.NoError(t, err)
		for line := range strings.Lines(string(golden)) {
			record, err := DecodeRecord([]byte(line))
			require.NoError(t, err, line)
			require.Equal(t, version, record.Version)
			written, err := json.Marshal(record)
			require.NoError(t, err)
			require.JSONEq(t, line, string(written))
		}
	}
}

func TestUpstreamParameters(t *testing.T) {
	config, err := ParseDeviceConfig([]byte(`{"podIfName":"net1","ipv4Addr":"192.0.2.20/24","ipv6Addr":"2001:db8::14/64",
		"interfaceSysctlIPv4":{"arp_ignore":"1"},"interfaceSysctlIPv6":{"accept_ra":"0","accept_dad":0}}`))
	require.NoError(t, err)
	config = config.WithAllAddresses().WithAllAddresses()
	require.NoError(t, config.Check())
	require.Len(t, config.InPod().Addresses, 2)
	require.Equal(t, map[string]string{"accept_ra": "0", "accept_dad": "0"}, config.InterfaceSysctlIPv6)
}

func TestLinkParametersRefused(t *testing.T) {
	for parameters, words := range map[string]string{
		`{"mac":"01:00:5e:00:00:01"}`:                                            "is a multicast address",
		`{"cni":{"plugin":"ovs"}}`:                                               "cni.plugin:",
		`{"cni":{"before":["eth0"]}}`:                                            "cni.before:",
		`{"cni":{"gateways":["224.0.0.1"]}}`:                                     "cni.gateways:",
		`{"cni":{"routes":[{"to":"10.0.0.0/8","table":255}]}}`:                   "cni.routes[0]:",
		`{"cni":{"sourceRouting":{"tabel":1}}}`:                                  "unknown field",
		`{"cni":{"txQueueLength":1},"driver":"vfio-pci"}`:                        "leaves no interface",
		`{"mac":"00:00:00:00:00:00"}`:                                            "is all zero",
		`{"mac":"02:00:00:00:00:00:00:01"}`:                                      "is not a MAC address",
		`{"bond":{"mode":"balance-xor","allowSamePF":true}}`:                     "members with one MAC address cannot share a PF",
		`{"bond":{"mode":"802.3ad","fixedMAC":false}}`:                           "fixedMAC can be false only in the mode ActiveBackup",
		`{"interfaceSysctlIPv4":{"../all/forwarding":"1"}}`:                      "only these sysctls are allowed",
		`{"interfaceSysctlIPv4":{"rp_filter":"1\n"}}`:                            "must be a whole number",
		`{"ipv4Addr":"2001:db8::1/64"}`:                                          "is not an IPv4 address",
		`{"ipv4Addr":"192.0.2.0/24"}`:                                            "192.0.2.0/24",
		`{"ipv6Addr":"2001:db8::1/64","mtu":1000}`:                               "use at least 1280",
		`{"ipv6Addr":"2001:db8::1/64","interfaceSysctlIPv6":{"disable_ipv6":1}}`: "disable_ipv6 is set",
	} {
		config, err := ParseDeviceConfig([]byte(parameters))
		if err == nil {
			err = config.WithAllAddresses().CheckLink()
		}
		require.ErrorContains(t, err, words, parameters)
	}
}
