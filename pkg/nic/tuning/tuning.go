// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package tuning sets the rings, channels, coalescing and busy polling of a NIC. Package nic saves and restores them,
// and [Leftovers] reports what a card has not taken back.
package tuning

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Host is the network namespace that has the link. [nic.Place] implements it.
type Host interface {
	Ethtool(name string, data []byte) error
	RestoreSettings(link netlink.Link, want nic.Settings) error
}

// group is a structure of linux/ethtool.h, which has a command and then size numbers of 32 bits.
type group struct {
	name     string
	get, set uint32
	size     int
	// hasLimits is true if the first half of the numbers holds the limits of the second half.
	hasLimits bool
	fields    []field
}

type field struct {
	name  string
	index int
	value *int32
}

// groupsOf returns what the tuning sets. Channels come first, because drivers give new queues their defaults.
func groupsOf(t v2alpha1.NetworkTuning) (groups []group) {
	c := t.Coalescing
	for _, g := range []group{
		{"channels", unix.ETHTOOL_GCHANNELS, unix.ETHTOOL_SCHANNELS, 8, true, []field{
			{"rx", 4, t.Channels.Rx}, {"tx", 5, t.Channels.Tx}, {"combined", 7, t.Channels.Combined},
		}},
		{"rings", unix.ETHTOOL_GRINGPARAM, unix.ETHTOOL_SRINGPARAM, 8, true, []field{
			{"rx", 4, t.Rings.Rx}, {"tx", 7, t.Rings.Tx},
		}},
		{"coalescing", unix.ETHTOOL_GCOALESCE, unix.ETHTOOL_SCOALESCE, 22, false, []field{
			{"rxUsecs", 0, c.RxUsecs}, {"rxFrames", 1, c.RxFrames}, {"txUsecs", 4, c.TxUsecs}, {"txFrames", 5, c.TxFrames},
			{"adaptiveRx", 9, adaptive(c.AdaptiveRx, c.RxUsecs, c.RxFrames)},
			{"adaptiveTx", 10, adaptive(c.AdaptiveTx, c.TxUsecs, c.TxFrames)},
		}},
	} {
		g.fields = slices.DeleteFunc(g.fields, func(f field) bool { return f.value == nil })
		if len(g.fields) > 0 {
			groups = append(groups, g)
		}
	}
	return groups
}

// adaptive turns adaptive coalescing off beside a fixed delay, which the card would otherwise refuse or overwrite.
func adaptive(on *bool, usecs, frames *int32) *int32 {
	switch {
	case on != nil && *on:
		return new(int32(1))
	case on != nil || usecs != nil || frames != nil:
		return new(int32(0))
	}
	return nil
}

// Deviation is a value that a card has taken, and then rounded or ignored.
type Deviation struct {
	// Field is the network's field.
	Field            string
	Wanted, InEffect uint32
}

func (d Deviation) String() string {
	return fmt.Sprintf("%s is %d instead of %d", d.Field, d.InEffect, d.Wanted)
}

// Apply gives the link the settings that it lacks, and returns those that the card has not kept. A known deviation is
// not written again, because each write can reset the card.
//
// Apply checks all limits that the card reports before the first change. After any other failure, the caller must
// restore the link. An error starts with the network's field.
func Apply(host Host, link netlink.Link, t v2alpha1.NetworkTuning, known []Deviation) (all []Deviation, _ error) {
	c := card{host, link.Attrs().Name}
	groups := groupsOf(t)
	for _, g := range groups {
		if err := c.checkLimits(g); err != nil {
			return nil, err
		}
	}
	for _, g := range groups {
		deviations, err := c.apply(g, known)
		if err != nil {
			return nil, err
		}
		all = append(all, deviations...)
	}
	if err := host.RestoreSettings(link, pollingOf(t)); err != nil {
		return nil, fmt.Errorf("interface: %w", err)
	}
	return all, nil
}

func pollingOf(t v2alpha1.NetworkTuning) nic.Settings {
	polling := nic.Settings{}
	for name, value := range map[string]*int32{
		nic.NAPIDeferHardIRQs: t.NAPIDeferHardIRQs, nic.GROFlushTimeout: t.GROFlushTimeout,
	} {
		if value != nil {
			polling[name] = []uint32{uint32(*value), 0}
		}
	}
	return polling
}

// Changes returns the names of the [nic.Settings] that [Apply] can change.
func Changes(t v2alpha1.NetworkTuning) []string {
	names := slices.Collect(maps.Keys(pollingOf(t)))
	if t.Channels != (v2alpha1.NetworkChannels{}) { // The driver spreads RSS over the new queues, which get its defaults.
		names = append(names, nic.Channels, nic.ReceiveHashing, nic.Coalescing)
	}
	if t.Rings != (v2alpha1.NetworkRings{}) {
		names = append(names, nic.RingSizes)
	}
	if t.Coalescing != (v2alpha1.NetworkCoalescing{}) {
		names = append(names, nic.Coalescing)
	}
	return names
}

type card struct {
	host   Host
	ifName string
}

func (c card) checkLimits(g group) error {
	now, err := c.read(g)
	if err != nil || !g.hasLimits {
		return err
	}
	for _, f := range g.fields {
		if limit := now[f.index-g.size/2]; uint32(*f.value) > limit {
			return problem.Errorf("interface.%s.%s: %d is more than the card's limit of %d", g.name, f.name, *f.value, limit).
				Fix("lower or remove it")
		}
	}
	return nil
}

// apply reads the result back, because drivers round some values and ignore others. It tries twice, because mlx5
// discards the delays of a request that turns adaptive coalescing off.
func (c card) apply(g group, known []Deviation) ([]Deviation, error) {
	isNew := func(d Deviation) bool { return !slices.Contains(known, d) }
	for attempts := 2; ; attempts-- {
		numbers, err := c.read(g)
		if err != nil {
			return nil, err
		}
		var deviations []Deviation
		var changes []string
		for _, f := range g.fields {
			want := uint32(*f.value)
			got := numbers[f.index]
			if got != want {
				deviations = append(deviations, Deviation{"interface." + g.name + "." + f.name, want, got})
				numbers[f.index] = want
				changes = append(changes, fmt.Sprint(f.name, " ", want))
			}
		}
		if attempts == 0 || !slices.ContainsFunc(deviations, isNew) {
			return deviations, nil
		}
		if err := c.request(g.set, numbers); err != nil {
			return nil, c.refusal(g, strings.Join(changes, ", "), err)
		}
	}
}

// refusal advises other values only if they can help.
func (c card) refusal(g group, changes string, err error) error {
	cause := "the card refuses " + changes
	fix := "choose values that ethtool can set on this card"
	switch {
	case errors.Is(err, unix.EBUSY) && g.set == unix.ETHTOOL_SCHANNELS && c.driver() == "ice": // ice_set_channels
		cause = "the driver ice changes no channels while the RDMA driver irdma uses the card"
		fix = "remove channels, or unload and blacklist the kernel module irdma on the node"
	case nicdriver.IsTransient(err):
		cause = "the card is too busy to set " + changes
		fix = "if this lasts, look for the cause in the node's kernel log"
	case errors.Is(err, unix.ENOMEM):
		cause = "the node lacks the memory for " + changes
		fix = "lower the values"
	case errors.Is(err, unix.EOPNOTSUPP):
		cause = "the card's driver does not support one or all of " + changes
		fix = "remove them, or use another card"
	case !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ERANGE):
		cause = "the card fails to set " + changes
		fix = "look for the cause in the node's kernel log"
	}
	return problem.Errorf("interface.%s: %s: %w", g.name, cause, err).Fix("%s", fix)
}

// driver returns the name of the card's driver, or "".
func (c card) driver() string {
	info := unix.EthtoolDrvinfo{Cmd: unix.ETHTOOL_GDRVINFO}
	data, err := binary.Append(nil, binary.NativeEndian, info)
	if err != nil || c.host.Ethtool(c.ifName, data) != nil {
		return ""
	}
	return unix.ByteSliceToString(data[4:][:len(info.Driver)])
}

func (c card) read(g group) ([]uint32, error) {
	numbers := make([]uint32, g.size)
	switch err := c.request(g.get, numbers); {
	case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.EINVAL):
		return nil, problem.Errorf("interface.%s: the card does not report this setting: %w", g.name, err).
			Fix("remove it, or use another card")
	case err != nil:
		return nil, problem.Errorf("interface.%s: the card does not answer: %w", g.name, err).
			Fix("if this lasts, look for the cause in the node's kernel log")
	}
	return numbers, nil
}

// request replaces the numbers with the answer. It waits for a card that an earlier change has reset.
func (c card) request(command uint32, numbers []uint32) error {
	data := binary.NativeEndian.AppendUint32(nil, command)
	for _, number := range numbers {
		data = binary.NativeEndian.AppendUint32(data, number)
	}
	if err := nicdriver.Retry(context.Background(), func() error { return c.host.Ethtool(c.ifName, data) }); err != nil {
		return err
	}
	_, err := binary.Decode(data[4:], binary.NativeEndian, numbers)
	return err
}
