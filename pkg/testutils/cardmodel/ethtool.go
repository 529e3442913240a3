// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cardmodel

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	rssKeySize   = 40
	rssTableSize = 16
	// pending is the index of the first number that can be set in the structures for rings and for channels.
	pending = 4
	// allOffloads and vlanOffloads are masks of features.
	allOffloads  = 0xffff
	vlanOffloads = 0x0380
	// queueWait is how long iavf_wait_for_reset waits.
	queueWait = 5 * time.Second
)

// numbers is an ethtool setting whose structure is a list of 32-bit numbers after the command.
type numbers struct {
	name     string
	get, set uint32
	values   []uint32
}

// tuning holds an interface's ethtool settings.
type tuning struct {
	rings, channels *numbers
	// all includes the rings and the channels.
	all   []*numbers
	key   []byte
	table []uint32
	// isTableSet is true while the table is not the driver's default.
	isTableSet           bool
	available, requested uint32
}

func (n *Node) newTuning(f *function) *tuning {
	t := &tuning{
		rings: &numbers{"rings", unix.ETHTOOL_GRINGPARAM, unix.ETHTOOL_SRINGPARAM,
			[]uint32{4096, 0, 0, 4096, 512, 0, 0, 512}},
		channels: &numbers{"channels", unix.ETHTOOL_GCHANNELS, unix.ETHTOOL_SCHANNELS,
			[]uint32{0, 0, 0, 16, 0, 0, 0, 4}},
		key:       bytes.Repeat([]byte{0x6d}, rssKeySize),
		available: allOffloads,
	}
	t.all = []*numbers{
		t.rings, t.channels,
		{"coalescing", unix.ETHTOOL_GCOALESCE, unix.ETHTOOL_SCOALESCE, make([]uint32, 22)},
		{"flow control", unix.ETHTOOL_GPAUSEPARAM, unix.ETHTOOL_SPAUSEPARAM, make([]uint32, 3)},
		{"private flags", unix.ETHTOOL_GPFLAGS, unix.ETHTOOL_SPFLAGS, []uint32{0}},
		{"message level", unix.ETHTOOL_GMSGLVL, unix.ETHTOOL_SMSGLVL, []uint32{7}},
	}
	if n.Card.VLANTakesOffloads && f.entry.VLAN != 0 {
		t.available &^= vlanOffloads
	}
	t.requested = t.available
	if n.Card.RSSKey != KeyPerBoot {
		t.key = n.randomKey()
	}
	t.spread()
	return t
}

func (n *Node) randomKey() []byte {
	n.keys++
	return bytes.Repeat([]byte{0xa5, 0x5a, byte(n.keys >> 8), byte(n.keys)}, rssKeySize/4)
}

// spread gives the table the driver's default, which lists all queues in turn.
func (t *tuning) spread() {
	t.isTableSet = false
	t.table = make([]uint32, rssTableSize)
	for i := range t.table {
		t.table[i] = uint32(i) % t.channels.values[pending+3]
	}
}

// SetRingSize sets the size of the receive ring of a VF's interface, as an administrator or a pod does.
func (n *Node) SetRingSize(vf int, size uint32) {
	n.locked(func() { n.vfs[vf].link.tuning.rings.values[pending] = size })
}

// describeTuning adds the settings to a VF's state. Of a key that the driver draws, it says only whether it is usable.
func (n *Node) describeTuning(t *tuning, state map[string]string) {
	for _, setting := range t.all {
		state[setting.name] = fmt.Sprint(setting.values)
	}
	state["offloads that are off"] = fmt.Sprintf("%x", t.available&^t.requested)
	state["RSS table"] = fmt.Sprint(t.table)
	if n.Card.RSSKey == KeyPerBoot || bytes.Equal(t.key, make([]byte, rssKeySize)) {
		state["RSS key"] = fmt.Sprintf("%x", t.key)
	}
}

// words is the structure of an ethtool request.
type words []byte

func (w words) get(i int) uint32        { return binary.NativeEndian.Uint32(w[4*i:]) }
func (w words) put(i int, value uint32) { binary.NativeEndian.PutUint32(w[4*i:], value) }

// Ethtool implements [rtlink.Model].
func (s socket) Ethtool(name string, data []byte) error {
	return s.withRTNL(func() error {
		l := s.byName(s.namespace, name)
		if l == nil {
			return unix.ENODEV
		}
		if l.tuning == nil {
			return unix.EOPNOTSUPP
		}
		return s.ethtool(l, data)
	})
}

func (n *Node) ethtool(l *Link, w words) error {
	t := l.tuning
	switch w.get(0) {
	case unix.ETHTOOL_GRSSH:
		n.getRSS(l, w)
		return nil
	case unix.ETHTOOL_SRSSH:
		n.record(l.Name, "ethtool rss")
		return n.setRSS(t, w)
	case unix.ETHTOOL_GFEATURES:
		w.put(1, 1)
		w.put(2, t.available)
		w.put(3, t.requested)
		w.put(4, t.requested)
		return nil
	case unix.ETHTOOL_SFEATURES:
		n.record(l.Name, "ethtool features")
		valid := w.get(2) & t.available
		t.requested = t.requested&^valid | w.get(3)&valid
		return nil
	}
	for _, setting := range t.all {
		switch w.get(0) {
		case setting.get:
			for i, value := range setting.values {
				w.put(1+i, value)
			}
			return nil
		case setting.set:
			n.record(l.Name, "ethtool", setting.name)
			return n.setNumbers(l, setting, w)
		}
	}
	return unix.EOPNOTSUPP
}

func (n *Node) setNumbers(l *Link, setting *numbers, w words) error {
	t := l.tuning
	before := slices.Clone(setting.values)
	for i := range setting.values {
		setting.values[i] = w.get(1 + i)
	}
	if setting == t.channels && !t.isTableSet {
		t.spread()
	}
	needsRestart := setting == t.channels || (setting == t.rings && l.Up)
	if !n.Card.QueuesRestart || !needsRestart || slices.Equal(before, setting.values) {
		return nil
	}
	l.of.busyUntil = time.Now().Add(n.Card.RestartTime)
	n.stall(min(n.Card.RestartTime, queueWait))
	if n.Card.RestartTime > queueWait {
		return unix.EBUSY
	}
	return nil
}

// The indexes of the words of struct ethtool_rxfh. The key follows the table.
const (
	rxfhTableSize = 2
	rxfhKeySize   = 3
	rxfhFunction  = 4
	rxfhTable     = 6
	// tableUnchanged is ETH_RXFH_INDIR_NO_CHANGE, and toeplitz is ETH_RSS_HASH_TOP.
	tableUnchanged = 0xffffffff
	toeplitz       = 1
)

func (n *Node) getRSS(l *Link, w words) {
	wantsOnlySizes := w.get(rxfhTableSize) == 0
	w.put(rxfhTableSize, rssTableSize)
	w.put(rxfhKeySize, rssKeySize)
	w[4*rxfhFunction] = toeplitz
	if wantsOnlySizes || (n.Card.HidesRSSWhileDown && !l.Up) {
		return
	}
	for i, queue := range l.tuning.table {
		w.put(rxfhTable+i, queue)
	}
	copy(w[4*(rxfhTable+rssTableSize):], l.tuning.key)
}

func (n *Node) setRSS(t *tuning, w words) error {
	hasKey := w.get(rxfhKeySize) != 0
	if hasKey && n.Card.RSSKey == KeyPerOpen {
		return unix.EOPNOTSUPP
	}
	keyAt := rxfhTable
	switch w.get(rxfhTableSize) {
	case tableUnchanged:
	case 0:
		t.spread()
	default:
		for i := range t.table {
			t.table[i] = w.get(rxfhTable + i)
		}
		t.isTableSet = true
		keyAt += rssTableSize
	}
	if hasKey {
		copy(t.key, w[4*keyAt:])
	}
	return nil
}
