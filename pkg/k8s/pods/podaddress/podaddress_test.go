// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podaddress

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestParse(t *testing.T) {
	for value, want := range map[string]string{
		" 192.0.2.7\n":           "[{192.0.2.7 -1}]",
		"192.0.2.7, 2001:DB8::7": "[{192.0.2.7 -1} {2001:db8::7 -1}]",
		`["192.0.2.7/24"]`:       "[{192.0.2.7 24}]",
	} {
		c := parse(map[string]string{AddressKey("lan"): value, MACKey("LAN"): "02-00-5E-10-00-07"})["lan"]
		require.NoError(t, c.Err)
		assert.Equal(t, want, fmt.Sprint(c.Addresses))
		assert.Equal(t, "02:00:5e:10:00:07", c.MAC)
	}
	assert.Empty(t, parse(map[string]string{AddressKey("lan"): "", "networkdriver.cilium.io/policy": "Strict"}))
}

func TestParseNamesTheWrongAnnotation(t *testing.T) {
	for _, test := range [][3]string{
		{AddressKey("lan"), "192.0.2.300", "must be an IP address"},
		{AddressKey("lan"), "127.0.0.1", "cannot be assigned"},
		{AddressKey("lan"), "192.0.2.7,192.0.2.8", "the pod has no ordinal"},
		{AddressKey("lan"), "192.0.2.7-192.0.2.7", "the pod has no ordinal"},
		{AddressKey("lan"), "192.0.2.9-192.0.2.7", "write 192.0.2.7-192.0.2.9"},
		{AddressKey("lan"), "192.0.2.8, 192.0.2.20, 192.0.2.7-192.0.2.9", "has 192.0.2.8 twice"},
		{AddressKey("lan"), strings.Repeat("1", 9999), "is longer than"},
		{MACKey("lan"), "01:00:5e:00:00:01", "multicast"},
		{"lan.networkdriver.cilium.io/ip", "192.0.2.7", "/address or /mac"},
	} {
		choices := parse(map[string]string{test[0]: test[1], AddressKey("other"): "192.0.2.9"})
		assert.ErrorContains(t, choices["lan"].Err, test[0])
		assert.ErrorContains(t, choices["lan"].Err, test[2])
		assert.NoError(t, choices["other"].Err)
	}
}

func parse(annotations map[string]string) map[string]Choice {
	return Parse(&metav1.ObjectMeta{Annotations: annotations})
}

func TestReplicaTakesTheEntryOfItsOrdinal(t *testing.T) {
	replica := func(ordinal int, value string) Choice {
		return Parse(&metav1.ObjectMeta{
			Labels:      map[string]string{"apps.kubernetes.io/pod-index": fmt.Sprint(ordinal)},
			Annotations: map[string]string{AddressKey("lan"): value},
		})["lan"]
	}
	const value = "10.0.0.255 - 10.0.1.0, 2001:db8::ffff-2001:db8:1::, 10.0.0.7/16"
	for ordinal, want := range []string{
		"[{10.0.0.255 -1} {2001:db8::ffff -1}]", "[{10.0.1.0 -1} {2001:db8::1:0 -1}]", "[{10.0.0.7 16} {2001:db8::1:1 -1}]",
	} {
		require.NoError(t, replica(ordinal, value).Err)
		assert.Equal(t, want, fmt.Sprint(replica(ordinal, value).Addresses))
	}
	assert.ErrorContains(t, replica(4, value).Err, "ends with 10.0.0.7 for replica 2, so it has no address for replica 4")
	assert.ErrorContains(t, replica(4, value).Err, "even if ordinals.start is higher")
	for _, dashed := range []string{"10.0.0.5–10.0.0.7", "10.0.0.5 — 10.0.0.7"} {
		assert.ErrorContains(t, replica(0, dashed).Err, "write 10.0.0.5-10.0.0.7, with a plain hyphen")
	}
	assert.ErrorContains(t, replica(1, "10.0.0.1-10.0.0.9, 2001:db8::1").Err, "ends with 2001:db8::1 for replica 0")
	assert.Equal(t, "[{10.0.0.1 -1}]", fmt.Sprint(replica(3, "10.0.0.1").Addresses), "one address is for any pod")
}
