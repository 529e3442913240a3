// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tuning

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func parse(t *testing.T, text string) (tuning v2alpha1.NetworkTuning) {
	require.NoError(t, yaml.UnmarshalStrict([]byte(text), &tuning))
	return tuning
}

// model rounds its receive ring like igb, and refuses a fixed delay beside adaptive coalescing like ice. Like mlx5,
// it resets the delay when adaptive coalescing changes.
type model struct {
	rings, coalescing []uint32
	writes            int
	// driver is its name. Only a card with a name has channels, and refusal is its answer to a change of them.
	driver  string
	refusal error
}

func newModel() *model {
	return &model{rings: []uint32{4096, 0, 0, 2048, 256, 0, 0, 256}, coalescing: []uint32{0: 50, 9: 1, 10: 1, 21: 0}}
}

func (m *model) RestoreSettings(netlink.Link, nic.Settings) error { return nil }

func (m *model) Ethtool(_ string, data []byte) error {
	sent := make([]uint32, len(data)/4-1)
	_, err := binary.Decode(data[4:], binary.NativeEndian, sent)
	switch binary.NativeEndian.Uint32(data) {
	case unix.ETHTOOL_GRINGPARAM:
		_, err = binary.Encode(data[4:], binary.NativeEndian, m.rings)
	case unix.ETHTOOL_GCOALESCE:
		_, err = binary.Encode(data[4:], binary.NativeEndian, m.coalescing)
	case unix.ETHTOOL_SRINGPARAM:
		sent[4] = (sent[4] + 7) &^ 7
		m.rings = sent
		m.writes = m.writes + 1
	case unix.ETHTOOL_SCOALESCE:
		if sent[0] > 8160 || sent[9] != 0 && sent[0] != m.coalescing[0] {
			return unix.EINVAL
		}
		if sent[9] != m.coalescing[9] {
			sent[0] = 8
		}
		m.coalescing = sent
		m.writes = m.writes + 1
	case unix.ETHTOOL_GDRVINFO:
		copy(data[4:], m.driver)
	case unix.ETHTOOL_GCHANNELS:
		if m.driver == "" {
			return unix.EOPNOTSUPP
		}
		_, err = binary.Encode(data[4:], binary.NativeEndian, []uint32{3: 64, 7: 8})
	case unix.ETHTOOL_SCHANNELS:
		return m.refusal
	default:
		return unix.EOPNOTSUPP
	}
	return err
}

func apply(t *testing.T, host Host, link netlink.Link, text string) error {
	deviations, err := Apply(host, link, parse(t, text), nil)
	require.Empty(t, deviations)
	return err
}

func TestApply(t *testing.T) {
	m := newModel()
	for range 2 {
		require.NoError(t, apply(t, m, &netlink.Device{}, "{rings: {rx: 4096, tx: 64}, coalescing: {rxUsecs: 0}}"))
		require.Equal(t, []uint32{4096, 0, 0, 64}, m.rings[4:])
		require.Equal(t, []uint32{10: 1, 21: 0}, m.coalescing, "only sending stays adaptive")
		require.Equal(t, 3, m.writes, "a second call resets no card")
	}
}

func TestRefusals(t *testing.T) {
	for text, want := range map[string]string{
		"rings: {tx: 4096}":           "interface.rings.tx: 4096 is more than the card's limit of 2048",
		"coalescing: {rxUsecs: 9000}": "interface.coalescing: the card refuses rxUsecs 9000",
		"channels: {combined: 2}":     "interface.channels: the card does not report",
	} {
		require.ErrorContains(t, apply(t, newModel(), &netlink.Device{}, text), want)
	}
}

func TestRoundedAndIgnoredValues(t *testing.T) {
	m := newModel()
	tuning := parse(t, "{channels: {combined: 2}, rings: {rx: 100, tx: 64}}")
	m.driver = "deaf"
	want := []Deviation{{"interface.channels.combined", 2, 8}, {"interface.rings.rx", 100, 104}}
	requireDeviations := func(known []Deviation) {
		got, err := Apply(m, &netlink.Device{}, tuning, known)
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Equal(t, []uint32{104, 0, 0, 64}, m.rings[4:])
	}
	requireDeviations(nil)
	m.writes = 0
	requireDeviations(want)
	require.Zero(t, m.writes, "the attach after a Prepare resets no card")
	m.rings = newModel().rings
	requireDeviations(want)
	require.Equal(t, 1, m.writes, "a restored or recreated link is tuned again")
}

func TestRefusalHasTrueCause(t *testing.T) {
	for want, m := range map[string]*model{
		"blacklist the kernel module irdma": {driver: "ice", refusal: unix.EBUSY},
		"too busy to set combined 2":        {driver: "iavf", refusal: unix.EBUSY},
		"choose values":                     {driver: "ice", refusal: unix.EINVAL},
		"does not support":                  {driver: "ice", refusal: unix.EOPNOTSUPP},
		"lacks the memory":                  {driver: "ice", refusal: unix.ENOMEM},
		"fails to set":                      {driver: "ice", refusal: unix.EIO},
	} {
		synctest.Test(t, func(t *testing.T) {
			require.ErrorContains(t, apply(t, m, &netlink.Device{}, "channels: {combined: 2}"), want)
		})
	}
}

// A veth has channels and busy polling, but no rings.
func TestApplyAndRestoreOnKernel(t *testing.T) {
	netns := testenv.NetNS(t)
	root := t.TempDir()
	host, err := testenv.InNetNS(netns, func() (*nic.Place, error) {
		attrs := netlink.LinkAttrs{Name: "data", NumRxQueues: 4, NumTxQueues: 4}
		if err := netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "peer"}); err != nil {
			return nil, err
		}
		if err := unix.Mount("sysfs", root, "sysfs", 0, ""); err != nil {
			return nil, fmt.Errorf("mount sysfs: %w", err)
		}
		t.Cleanup(func() { require.NoError(t, unix.Unmount(root, unix.MNT_DETACH)) })
		return nic.OpenOwn(slog.New(slog.DiscardHandler), root)
	})
	require.NoError(t, err)
	defer host.Close()
	link, err := host.RequireName("data")
	require.NoError(t, err)
	dir := root + "/class/net/data/"
	state := func() []string {
		polls, _ := sysfs.Attribute(dir + "napi_defer_hard_irqs")
		timeout, _ := sysfs.Attribute(dir + "gro_flush_timeout")
		return []string{polls, timeout, fmt.Sprint(unix.Access(dir+"queues/rx-2", unix.F_OK) == nil)}
	}
	original := []string{"0", "5000000000", "true"}
	require.NoError(t, sysfs.SetAttribute(dir+"gro_flush_timeout", original[1]))
	saved, err := host.Settings(link)
	require.NoError(t, err)

	require.ErrorContains(t, apply(t, host, link, "channels: {rx: 5}"), "limit of 4")
	require.ErrorContains(t, apply(t, host, link, "{channels: {rx: 2}, rings: {rx: 8}}"), "interface.rings")
	require.Equal(t, original, state())
	require.NoError(t, apply(t, host, link, "{channels: {rx: 2}, napiDeferHardIRQs: 3, groFlushTimeout: 200}"))
	require.Equal(t, []string{"3", "200", "false"}, state())
	require.NoError(t, host.RestoreSettings(link, saved))
	require.Equal(t, original, state())
}
