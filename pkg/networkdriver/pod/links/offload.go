// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"encoding/binary"
	"fmt"
	"maps"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/problem"
)

// This file turns the offloads of an interface on and off by name, as ethtool -K does.

// ethtool sends the requests of linux/ethtool.h to an interface.
type ethtool interface {
	Ethtool(ifName string, request []byte) error
}

const (
	// featureStrings is the string set with the names of the features (ETH_SS_FEATURES), each of featureNameLen bytes.
	featureStrings, featureNameLen = 4, 32
	// maxFeatures is more than any kernel has.
	maxFeatures = 256
)

// featurePattern returns the kernel's features that a name stands for. ethtool has two additional names for the oldest
// offloads.
func featurePattern(name string) string {
	switch name {
	case "rx", "rx-checksumming":
		return "rx-checksum"
	case "tx", "tx-checksumming":
		return "tx-checksum-*"
	case "sg", "scatter-gather":
		return "tx-scatter-gather*"
	case "tso", "tcp-segmentation-offload":
		return "tx-tcp*-segmentation"
	case "gso", "generic-segmentation-offload":
		return "tx-generic-segmentation"
	case "gro", "generic-receive-offload":
		return "rx-gro"
	case "lro", "large-receive-offload":
		return "rx-lro"
	case "rxvlan", "rx-vlan-offload":
		return "rx-vlan-hw-parse"
	case "txvlan", "tx-vlan-offload":
		return "tx-vlan-hw-insert"
	case "ntuple", "ntuple-filters":
		return "rx-ntuple-filter"
	case "rxhash", "receive-hashing":
		return "rx-hashing"
	}
	return name
}

// setFeatures requests the features and fails unless each is in effect afterwards. A name that stands for several
// features counts as on if any of those features is on.
func setFeatures(e ethtool, ifName string, features map[string]bool) error {
	if len(features) == 0 {
		return nil
	}
	known, err := featureNames(e, ifName)
	if err != nil {
		return fmt.Errorf("read the names of the features: %w", err)
	}
	wanted := slices.Sorted(maps.Keys(features))
	bits := map[string][]int{}
	for _, name := range wanted {
		for bit, feature := range known {
			if matches, _ := path.Match(featurePattern(name), feature); matches {
				bits[name] = append(bits[name], bit)
			}
		}
		if len(bits[name]) == 0 {
			return problem.Errorf("the kernel has no feature %.64q", name).Fix("use a name that ethtool -k lists")
		}
	}

	// After the command and the number of blocks, each block of 32 features has a mask and the requested values.
	blocks := (len(known) + 31) / 32
	set := make([]uint32, 2+2*blocks)
	set[0] = unix.ETHTOOL_SFEATURES
	set[1] = uint32(blocks)
	for name, on := range features {
		for _, bit := range bits[name] {
			set[2+bit/32*2] |= 1 << (bit % 32)
			if on {
				set[3+bit/32*2] |= 1 << (bit % 32)
			}
		}
	}
	// In this request, each block has four masks. The third mask holds the active features.
	get := make([]uint32, 2+4*blocks)
	get[0] = unix.ETHTOOL_GFEATURES
	get[1] = uint32(blocks)
	for _, request := range [][]uint32{set, get} {
		if err := exchangeWords(e, ifName, request); err != nil {
			return err
		}
	}
	for _, name := range wanted {
		active := slices.ContainsFunc(bits[name], func(bit int) bool { return get[4+bit/32*4]&(1<<(bit%32)) != 0 })
		if active != features[name] {
			return problem.Errorf("%s cannot be set to %t: it is fixed for this NIC or depends on another feature",
				name, features[name]).
				Fix("remove it")
		}
	}
	return nil
}

// exchangeWords sends a request that consists of 32-bit numbers, and replaces it with the reply.
func exchangeWords(e ethtool, ifName string, words []uint32) error {
	request, err := binary.Append(nil, binary.NativeEndian, words)
	if err == nil {
		err = e.Ethtool(ifName, request)
	}
	if err == nil {
		_, err = binary.Decode(request, binary.NativeEndian, words)
	}
	return err
}

// featureNames returns the names of the kernel's features, by bit.
func featureNames(e ethtool, ifName string) ([]string, error) {
	const head = 12 // the command, the string set and the number of strings
	request := make([]byte, head+maxFeatures*featureNameLen)
	binary.NativeEndian.PutUint32(request, unix.ETHTOOL_GSTRINGS)
	binary.NativeEndian.PutUint32(request[4:], featureStrings)
	if err := e.Ethtool(ifName, request); err != nil {
		return nil, err
	}
	all := make([]string, min(binary.NativeEndian.Uint32(request[8:]), maxFeatures))
	for i := range all {
		all[i] = unix.ByteSliceToString(request[head+i*featureNameLen:][:featureNameLen])
	}
	return all, nil
}
