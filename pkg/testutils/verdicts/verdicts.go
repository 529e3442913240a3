// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package verdicts has samples of claim parameters, and compares what accepts them with a record. A record changes only
// with a deliberate change of what is accepted.
package verdicts

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Typical returns one valid value of each parameter, as a field of a JSON object.
func Typical() []string {
	return []string{
		`"vlan":5`, `"network":"lan"`, `"podIfName":"0123456789abcd"`, `"addresses":["192.0.2.12/24"]`,
		`"routes":[{"to":"10.0.0.0/8","via":"192.0.2.1"}]`, `"keepAddresses":true`, `"driver":"vfio-pci"`,
		`"vhost":true`, `"rdma":true`, `"rdmaEnv":true`, `"clock":"Read"`, `"ipv4Addr":"192.0.2.12"`,
		`"ipv6Addr":"fd00::5/64"`, `"mac":"02:00:00:00:00:01"`, `"cni":{"plugin":"macvlan"}`, `"mtu":1000`,
		`"interfaceSysctlIPv4":{"arp_filter":1}`, `"interfaceSysctlIPv6":{"disable_ipv6":"1"}`,
		`"bridgePort":{"trunk":[10,"20-30"]}`, `"bond":{"mode":"ActiveBackup","allowSamePF":true}`,
	}
}

// Samples returns the typical values, each parameter with each JSON type, and the values that a rule depends on.
func Samples() []string {
	all := append(Typical(),
		`"vlan":4094`, `"vlan":4095`, `"mtu":67`, `"mtu":68`, `"mtu":65535`, `"mtu":65536`, `"clock":"Steer"`,
		`"addresses":["192.0.2.12"]`, `"addresses":["192.0.2.12","fd00::5/64"]`, `"ipv4Addr":"192.0.2.12/24"`,
		`"ipv6Addr":"fd00::5"`, `"routes":[{"to":"0.0.0.0/0","preferred":true}]`, `"routes":[{"to":"::/0","via":""}]`,
		`"cni":{"before":["net2"],"replaceDefaultRoutes":true}`, `"cni":{"txQueueLength":0}`, `"cni":{"other":1}`,
		`"cni":{"gateways":["192.0.2.1"]}`, `"cni":{"gateways":[]}`, `"cni":{"routes":[{"to":"10.0.0.0/8"}]}`,
		`"cni":{"sourceRouting":{"table":7,"keepSubnetRoutes":true}}`,
		`"cni":{"sourceRouting":{"gateways":["192.0.2.1"]}}`, `"bond":{"mode":"LACP"}`, `"other":1`)
	for _, field := range Typical() {
		name, _, _ := strings.Cut(field, ":")
		for _, value := range strings.Fields(`null true false -1 0 1.5 "" "a" [] [1] {}`) {
			if sample := name + ":" + value; !slices.Contains(all, sample) {
				all = append(all, sample)
			}
		}
	}
	return all
}

// Object returns the JSON object with the fields.
func Object(fields ...string) string { return "{" + strings.Join(fields, ",") + "}" }

// Mark returns "Y" for accepted and "." for refused.
func Mark(accepted bool) string {
	if accepted {
		return "Y"
	}
	return "."
}

// Require compares each sample's verdicts with the file, which leaves out the samples without a "Y". If the file is
// missing, Require writes it and fails.
func Require(t *testing.T, file, legend string, verdictsOf func(sample string) string) {
	t.Helper()
	got := legend
	for _, sample := range Samples() {
		if verdicts := verdictsOf(sample); strings.Contains(verdicts, "Y") {
			got += fmt.Sprintln(verdicts, sample)
		}
	}
	want, err := os.ReadFile(file)
	if os.IsNotExist(err) {
		require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
	}
	require.NoError(t, err, "review the new record, and run the test again")
	require.Equal(t, string(want), got, "if the change is intended, delete %s and run the test again", file)
}
