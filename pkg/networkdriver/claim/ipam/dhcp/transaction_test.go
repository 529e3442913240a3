// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dhcp

import (
	"net"
	"testing"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/stretchr/testify/require"
)

// lastSent keeps the last packet.
type lastSent struct {
	conn
	payload []byte
}

func (l *lastSent) Send(_ net.HardwareAddr, payload []byte) error { l.payload = payload; return nil }

func TestMaxMessageSize(t *testing.T) {
	for _, c := range []struct {
		kind dhcpv4.MessageType
		mtu  int
		want uint16
	}{
		{dhcpv4.MessageTypeDiscover, 1500, 1472}, {dhcpv4.MessageTypeRequest, 1400, 1372},
		{dhcpv4.MessageTypeRequest, 9000, 1472}, {dhcpv4.MessageTypeRequest, 68, 576},
		// RFC 2131 forbids the option in these.
		{dhcpv4.MessageTypeDecline, 1500, 0}, {dhcpv4.MessageTypeRelease, 1500, 0},
	} {
		sent := &lastSent{}
		require.NoError(t, (&transaction{conn: sent, mtu: c.mtu}).send(request{kind: c.kind}))
		message, err := dhcpv4.FromBytes(sent.payload[messageOffset:])
		require.NoError(t, err)
		size, _ := message.MaxMessageSize()
		require.Equal(t, c.want, size, "%+v", c)
	}
}
