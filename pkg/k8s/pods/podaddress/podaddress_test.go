// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podaddress

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	for value, want := range map[string]string{
		" 192.0.2.7\n":           "[{192.0.2.7 -1}]",
		"192.0.2.7, 2001:DB8::7": "[{192.0.2.7 -1} {2001:db8::7 -1}]",
		`["192.0.2.7/24"]`:       "[{192.0.2.7 24}]",
	} {
		c := Parse(map[string]string{AddressKey("lan"): value, MACKey("LAN"): "02-00-5E-10-00-07"})["lan"]
		require.NoError(t, c.Err)
		assert.Equal(t, want, fmt.Sprint(c.Addresses))
		assert.Equal(t, "02:00:5e:10:00:07", c.MAC)
	}
	assert.Empty(t, Parse(map[string]string{AddressKey("lan"): "", "networkdriver.cilium.io/policy": "Strict"}))
}

func TestParseNamesTheWrongAnnotation(t *testing.T) {
	for _, test := range [][3]string{
		{AddressKey("lan"), "192.0.2.300", "must be an IP address"},
		{AddressKey("lan"), "127.0.0.1", "cannot be assigned"},
		{AddressKey("lan"), "192.0.2.7,192.0.2.8", "two addresses"},
		{AddressKey("lan"), strings.Repeat("1", 999), "is longer than"},
		{MACKey("lan"), "01:00:5e:00:00:01", "multicast"},
		{"lan.networkdriver.cilium.io/ip", "192.0.2.7", "/address or /mac"},
	} {
		choices := Parse(map[string]string{test[0]: test[1], AddressKey("other"): "192.0.2.9"})
		assert.ErrorContains(t, choices["lan"].Err, test[0])
		assert.ErrorContains(t, choices["lan"].Err, test[2])
		assert.NoError(t, choices["other"].Err)
	}
}
