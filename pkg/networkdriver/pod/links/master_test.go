// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// resettingVF refuses to be opened until its reset has ended.
type resettingVF struct {
	until  time.Time
	master int
}

func (*resettingVF) Change(int, rtlink.Change) error { return nil }

func (v *resettingVF) SetMaster(_, master int) error {
	if time.Now().Before(v.until) {
		return unix.EBUSY
	}
	v.master = master
	return nil
}

func TestJoinOutlastsReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		vf := &resettingVF{until: time.Now().Add(time.Second)}
		require.NoError(t, addPort(vf, 2, 7))
		require.Equal(t, 7, vf.master)
	})
}
