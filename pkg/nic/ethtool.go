// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	"github.com/cilium/networkdriver/pkg/problem"
)

// The structures in this file are those of linux/ethtool.h. They consist of 32-bit numbers in native byte order, and
// the first number is the command.

// request is the structure of an ethtool request.
type request []byte

// newRequest returns a request of size bytes.
func newRequest(command uint32, size int) request {
	r := make(request, size)
	r.put(0, command)
	return r
}

func (r request) put(offset int, number uint32) { binary.NativeEndian.PutUint32(r[offset:], number) }
func (r request) get(offset int) uint32         { return binary.NativeEndian.Uint32(r[offset:]) }

// words returns a setting whose structure holds count numbers after the command. settable lists the indexes of the
// numbers that can be set.
func words(name string, get, set uint32, count int, settable ...int) setting {
	ask := func(d driver) (request, error) {
		r := newRequest(get, 4+4*count)
		return r, d(r)
	}
	return setting{
		name: name,
		read: func(d driver) ([]uint32, error) {
			r, err := ask(d)
			if err != nil {
				return nil, err
			}
			numbers := make([]uint32, len(settable))
			for i, word := range settable {
				numbers[i] = r.get(4 + 4*word)
			}
			return numbers, nil
		},
		write: func(d driver, want, _ []uint32) error {
			if len(want) != len(settable) {
				return fmt.Errorf("the recorded setting has %d numbers, but the driver's has %d",
					len(want), len(settable))
			}
			r, err := ask(d)
			if err != nil {
				return err
			}
			r.put(0, set)
			for i, word := range settable {
				r.put(4+4*word, want[i])
			}
			return d(r)
		},
	}
}

// channels is the setting for the numbers of queues. The kernel refuses fewer queues than the RSS indirection table
// refers to, so after a refusal, a table that a pod has set is reset.
var channels = func() setting {
	k := words(Channels, unix.ETHTOOL_GCHANNELS, unix.ETHTOOL_SCHANNELS, 8, 4, 5, 6, 7)
	write := k.write
	k.write = func(d driver, want, now []uint32) error {
		err := write(d, want, now)
		if err == nil || nicdriver.IsTransient(err) {
			return err
		}
		if resetErr := resetTable(d); resetErr != nil {
			return err
		}
		return write(d, want, now)
	}
	return k
}()

// coalescing is the setting for interrupt coalescing. With adaptive coalescing, the driver itself adjusts the delay and
// the frame count to the traffic, so those values are restored only if it was turned off.
var coalescing = func() setting {
	const adaptiveRx, adaptiveTx = 9, 10
	all := make([]int, 22)
	for i := range all {
		all[i] = i
	}
	k := words(Coalescing, unix.ETHTOOL_GCOALESCE, unix.ETHTOOL_SCOALESCE, len(all), all...)
	withPresentDelays := func(want, now []uint32, rx, tx bool) []uint32 {
		if rx && want[adaptiveRx] != 0 {
			copy(want[0:4], now[0:4])
		}
		if tx && want[adaptiveTx] != 0 {
			copy(want[4:8], now[4:8])
		}
		return want
	}
	k.live = func(want, now []uint32) []uint32 {
		return withPresentDelays(want, now, now[adaptiveRx] != 0, now[adaptiveTx] != 0)
	}
	write := k.write
	k.write = func(d driver, want, now []uint32) error {
		if len(want) == len(now) && (want[adaptiveRx] != now[adaptiveRx] || want[adaptiveTx] != now[adaptiveTx]) {
			// ice, iavf and mlx5 take a delay only while adaptive coalescing stays off.
			fixed := slices.Clone(want)
			fixed[adaptiveRx], fixed[adaptiveTx] = want[adaptiveRx]&now[adaptiveRx], want[adaptiveTx]&now[adaptiveTx]
			if write(d, fixed, now) != nil {
				want = withPresentDelays(slices.Clone(want), now, true, true)
			}
		}
		return write(d, want, now)
	}
	return k
}()

// flowControl is the setting for pause frames. With autonegotiation, some drivers report the negotiated values, so
// those are not restored.
var flowControl = func() setting {
	k := words(pauseFrames, unix.ETHTOOL_GPAUSEPARAM, unix.ETHTOOL_SPAUSEPARAM, 3, 0, 1, 2)
	k.live = func(want, now []uint32) []uint32 {
		if want[0] != 0 {
			copy(want[1:], now[1:])
		}
		return want
	}
	return k
}()

const (
	// Offsets and size of struct ethtool_rxnfc.
	rxnfcFlowType = 4
	rxnfcData     = 8
	rxnfcLocation = 176
	rxnfcCount    = 184
	rxnfcRules    = 188
	rxnfcSize     = 192
)

// errDriverManaged means that the host's flow rules are gone, and that the driver does not let users change rules. In
// that case the driver created the rules itself, as bnxt does for accelerated RFS in older kernels, and they need not
// be restored.
var errDriverManaged = errors.New("the driver manages its flow rules")

func deleteRule(d driver, location uint32) error {
	r := newRequest(unix.ETHTOOL_SRXCLSRLDEL, rxnfcSize)
	r.put(rxnfcLocation, location)
	return d(r)
}

// flowRules is the setting that lists the locations of ntuple rules, which drop frames or steer them to a queue.
// Restoring deletes the rules that a pod added. It cannot recreate a host rule that the pod deleted, and it does not
// detect a rule that the pod put at the location of a host rule.
var flowRules = setting{
	name: "flow rules", essential: true,
	read: func(d driver) ([]uint32, error) {
		count := newRequest(unix.ETHTOOL_GRXCLSRLCNT, rxnfcSize)
		if err := d(count); err != nil {
			return nil, err
		}
		n := count.get(rxnfcCount)
		if n == 0 {
			return []uint32{}, nil
		}
		if n > 1<<20 {
			return nil, fmt.Errorf("the driver reports an implausible number of rules: %d", n)
		}
		all := newRequest(unix.ETHTOOL_GRXCLSRLALL, rxnfcSize+4*int(n))
		all.put(rxnfcCount, n)
		if err := d(all); err != nil {
			return nil, err
		}
		rules := make([]uint32, min(n, all.get(rxnfcCount)))
		for i := range rules {
			rules[i] = all.get(rxnfcRules + 4*i)
		}
		slices.Sort(rules)
		return rules, nil
	},
	write: func(d driver, want, now []uint32) error {
		var errs []error
		for _, location := range now {
			if slices.Contains(want, location) {
				continue
			}
			if err := deleteRule(d, location); err != nil {
				errs = append(errs, fmt.Errorf("delete rule %d, which a pod left behind: %w", location, err))
			}
		}
		for _, location := range want {
			if !slices.Contains(now, location) {
				if len(now) == 0 && errors.Is(deleteRule(d, location), unix.EOPNOTSUPP) {
					return errDriverManaged
				}
				errs = append(errs,
					problem.Errorf("rule %d, which the host had, is gone", location).
						Fix("add it again with ethtool --config-ntuple"))
			}
		}
		return errors.Join(errs...)
	},
}

const (
	// featureBlocks is an upper bound on the number of 32-feature blocks in any kernel.
	featureBlocks = 16
	featureHead   = 8
)

// features is the setting for offloads. For each block of 32 features, it holds a mask of those that can be changed and
// a mask of those that are requested, whether or not they are active.
var features = setting{
	name: Features,
	read: func(d driver) ([]uint32, error) {
		const block = 16
		r := newRequest(unix.ETHTOOL_GFEATURES, featureHead+block*featureBlocks)
		r.put(4, featureBlocks)
		if err := d(r); err != nil {
			return nil, err
		}
		var numbers []uint32
		for i := range int(min(r.get(4), featureBlocks)) {
			available, requested := r.get(featureHead+block*i), r.get(featureHead+block*i+4)
			numbers = append(numbers, available, requested&available)
		}
		return numbers, nil
	},
	write: func(d driver, want, now []uint32) error {
		if len(want) != len(now) {
			return fmt.Errorf("the recorded setting has %d numbers, but the driver's has %d", len(want), len(now))
		}
		r := newRequest(unix.ETHTOOL_SFEATURES, featureHead+4*len(want))
		r.put(4, uint32(len(want)/2))
		for i := 0; i+1 < len(want); i += 2 {
			r.put(featureHead+4*i, want[i+1]^now[i+1])
			r.put(featureHead+4*i+4, want[i+1])
		}
		return d(r)
	},
	live: func(want, now []uint32) []uint32 {
		for i := 0; i+1 < len(want); i += 2 {
			both := want[i] & now[i]
			want[i], want[i+1] = now[i], want[i+1]&both|now[i+1]&^both
		}
		return want
	},
}
