// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	// Offsets in struct ethtool_rxfh. The table and the key follow the structure.
	rxfhTableSize = 8
	rxfhKeySize   = 12
	rxfhFunction  = 16
	rxfhTransform = 17
	rxfhTable     = 24
	// tableUnchanged is ETH_RXFH_INDIR_NO_CHANGE.
	tableUnchanged = 0xffffffff
	// hashingHead is how many numbers precede the key and the table in the setting.
	hashingHead = 4
)

// hashing is the setting for receive side scaling (RSS). Its numbers are the hash function, the input transformation,
// the key size, the table size, the bytes of the key, and the indirection table.
var hashing = setting{
	name: ReceiveHashing, read: readHashing, write: writeHashing,
	// bnxt_get_rxfh succeeds on a closed interface, and leaves the key and the table zero.
	blank: func(numbers []uint32) bool {
		h, ok := parseHash(numbers)
		return ok && len(h.key) > 0 && slices.Max(numbers[hashingHead:]) == 0
	},
	// Before Linux 6.9, bnxt_init_vnics draws a new key at each open.
	unjudged: func(want, now []uint32) []uint32 {
		w, _ := parseHash(want)
		n, _ := parseHash(now)
		copy(w.key, n.key)
		return want
	},
}

func readHashing(d driver) ([]uint32, error) {
	sizes := newRequest(unix.ETHTOOL_GRSSH, rxfhTable)
	if err := d(sizes); err != nil {
		return nil, err
	}
	table, key := sizes.get(rxfhTableSize), sizes.get(rxfhKeySize)
	if table > 1<<20 || key > 1<<20 {
		return nil, fmt.Errorf("the driver reports an implausible table size %d or key size %d", table, key)
	}
	r := newRequest(unix.ETHTOOL_GRSSH, rxfhTable+4*int(table)+int(key))
	r.put(rxfhTableSize, table)
	r.put(rxfhKeySize, key)
	if err := d(r); err != nil {
		return nil, err
	}
	numbers := []uint32{uint32(r[rxfhFunction]), uint32(r[rxfhTransform]), key, table}
	for _, b := range r[rxfhTable+4*int(table):] {
		numbers = append(numbers, uint32(b))
	}
	for i := range int(table) {
		numbers = append(numbers, r.get(rxfhTable+4*i))
	}
	return numbers, nil
}

func writeHashing(d driver, want, now []uint32) error {
	w, wantOK := parseHash(want)
	n, nowOK := parseHash(now)
	if !wantOK || !nowOK || len(w.key) != len(n.key) || len(w.table) != len(n.table) {
		return errors.New("the sizes of the hash key and the indirection table have changed")
	}
	if !slices.Equal(w.table, n.table) && w.isSpread() {
		// Prefer the driver's default table: an explicitly set table would block later changes of the number of queues.
		if err := resetTable(d); err == nil {
			now, err = readHashing(d)
			if err != nil {
				return err
			}
			n, _ = parseHash(now)
		}
	}
	// A driver that cannot set the table, the key or the function refuses a request that contains that item, even with
	// the current value. Send only what differs.
	table := w.table
	key := w.key
	size := uint32(len(table))
	if slices.Equal(table, n.table) {
		table = nil
		size = tableUnchanged
	}
	if slices.Equal(key, n.key) {
		key = nil
	}
	function := w.function
	if function == n.function {
		function = 0 // no change
	}
	if size == tableUnchanged && len(key) == 0 && function == 0 && w.transform == n.transform {
		return nil
	}
	r := newRequest(unix.ETHTOOL_SRSSH, rxfhTable+4*len(table)+len(key))
	r.put(rxfhTableSize, size)
	r.put(rxfhKeySize, uint32(len(key)))
	r[rxfhFunction] = byte(function)
	r[rxfhTransform] = byte(w.transform)
	for i, queue := range table {
		r.put(rxfhTable+4*i, queue)
	}
	for i, b := range key {
		r[rxfhTable+4*len(table)+i] = byte(b)
	}
	err := d(r)
	if errors.Is(err, unix.EOPNOTSUPP) && len(key) > 0 { // The table may still be writable.
		return writeHashing(d, slices.Concat(want[:hashingHead], n.key, w.table), now)
	}
	return err
}

// hash is the decoded form of the [hashing] setting.
type hash struct {
	function, transform uint32
	key, table          []uint32
}

func parseHash(numbers []uint32) (h hash, ok bool) {
	if len(numbers) < hashingHead {
		return h, false
	}
	key, table := uint64(numbers[2]), uint64(numbers[3])
	if uint64(len(numbers)) != hashingHead+key+table {
		return h, false
	}
	rest := numbers[hashingHead:]
	return hash{function: numbers[0], transform: numbers[1], key: rest[:key], table: rest[key:]}, true
}

// isSpread reports whether the table lists all queues in turn, as a driver's default table does.
func (h hash) isSpread() bool {
	if len(h.table) == 0 {
		return false
	}
	queues := slices.Max(h.table) + 1
	for i, queue := range h.table {
		if queues == 0 || queue != uint32(i)%queues {
			return false
		}
	}
	return true
}

// resetTable resets the RSS indirection table to the driver's default.
func resetTable(d driver) error { return d(newRequest(unix.ETHTOOL_SRSSH, rxfhTable)) }

// hashedFlows is the number of flow types (TCP_V4_FLOW and so on) whose hashed fields can be chosen.
const hashedFlows = 18

// noFields marks a flow type that the driver does not support.
const noFields = 0xffffffff

// hashFields is the setting that selects the header fields to hash. It has two numbers for each flow type.
var hashFields = setting{
	name: hashedFields,
	read: func(d driver) ([]uint32, error) {
		numbers := make([]uint32, 0, 2*hashedFlows)
		some := false
		for kind := range hashedFlows {
			r := newRequest(unix.ETHTOOL_GRXFH, rxnfcSize)
			r.put(rxnfcFlowType, uint32(kind+1))
			switch err := d(r); {
			case err == nil:
				some = true
				numbers = append(numbers, r.get(rxnfcData), r.get(rxnfcData+4))
			case errors.Is(err, unix.EOPNOTSUPP) && kind == 0:
				return nil, err // without TCP support, a driver supports no flow type
			case isUnsupported(err):
				numbers = append(numbers, noFields, noFields)
			default:
				return nil, err
			}
		}
		if !some {
			return nil, unix.EOPNOTSUPP
		}
		return numbers, nil
	},
	write: func(d driver, want, now []uint32) error {
		if len(want) != len(now) {
			return fmt.Errorf("the recorded setting has %d numbers, but the driver's has %d", len(want), len(now))
		}
		var errs []error
		for i := 0; i+1 < len(want); i += 2 {
			if (want[i] == now[i] && want[i+1] == now[i+1]) || want[i] == noFields {
				continue
			}
			r := newRequest(unix.ETHTOOL_SRXFH, rxnfcSize)
			r.put(rxnfcFlowType, uint32(i/2+1))
			r.put(rxnfcData, want[i])
			r.put(rxnfcData+4, want[i+1])
			errs = append(errs, d(r))
		}
		return errors.Join(errs...)
	},
}
