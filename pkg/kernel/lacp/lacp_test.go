// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lacp

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
)

func TestCheck(t *testing.T) {
	const active, backup = netlink.BondStateActive, netlink.BondStateBackup
	for name, c := range map[string]struct {
		state   netlink.BondSlaveState
		actor   uint8
		partner uint16
		want    error
	}{
		"aggregated":                    {active, 0x3f, 0x3d, nil},
		"in use without a partner":      {active, 0x4f, 0x01, ErrNoPartner},
		"unused without a partner":      {backup, 0x47, 0x01, ErrNoPartner},
		"on a second switch":            {backup, 0x07, 0x0d, ErrLeftOut},
		"suspended by the switch":       {active, 0x3f, 0x05, ErrLeftOut},
		"waiting for the switch's port": {backup, 0x0f, 0x05, ErrLeftOut},
	} {
		member := &netlink.BondSlave{State: c.state, AdActorOperPortState: c.actor, AdPartnerOperPortState: c.partner}
		require.Equal(t, c.want, Check(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Slave: member}}), name)
	}
	require.NoError(t, Check(&netlink.Device{}))
}
