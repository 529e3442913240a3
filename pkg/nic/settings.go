// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
)

// Settings holds a NIC's ethtool(8) and busy polling settings as raw numbers, keyed by the setting's name. A missing
// setting is unknown and stays unchanged. The numbers are meaningful only to the kernel that reported them, so they
// must not be kept across a reboot. Store them where only root can write, because forged numbers could make a pod's
// settings permanent.
type Settings map[string][]uint32

const (
	// maxNumbers limits the size of a setting. The largest setting is the RSS indirection table, which has 2,048
	// entries on the largest cards, plus a key.
	maxNumbers = 2200
	// maxSettings limits the number of settings.
	maxSettings = 64
)

// Validate rejects settings that cannot have been read from a NIC. It accepts settings that only other versions know.
func (s Settings) Validate() error {
	if len(s) > maxSettings {
		return fmt.Errorf("%d settings are more than %d", len(s), maxSettings)
	}
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if len(s[name]) > maxNumbers {
			return fmt.Errorf("%.64q: %d numbers are more than %d", name, len(s[name]), maxNumbers)
		}
	}
	return nil
}

// Settings reads a link's settings, and waits for a card that is in a reset. It omits a setting that the driver does
// not support or leaves empty, and it logs and omits one that cannot be read. Unreadable flow rules are an error,
// because a pod's rules could then not be distinguished from the host's rules.
func (p *Place) Settings(link netlink.Link) (Settings, error) {
	all, err := read(p.driverOf(link), link.Attrs().Name, p.log)
	if err != nil {
		return nil, err
	}
	p.readPolling(link, all)
	if err := p.checkSameLink(link); err != nil {
		return nil, fmt.Errorf("%w while its settings were read", err)
	}
	return all, nil
}

func read(d driver, name string, log *slog.Logger) (Settings, error) {
	ctx, cancel := context.WithTimeout(context.Background(), nicdriver.Timeout)
	defer cancel()
	all := Settings{}
	for _, k := range settings {
		var numbers []uint32
		var err error
		_ = nicdriver.Retry(ctx, func() error { // Retry would add the end of the context to the card's answer.
			numbers, err = k.read(d)
			return err
		})
		switch {
		case err == nil && k.isBlank(numbers):
		case err == nil && len(numbers) <= maxNumbers:
			all[k.name] = numbers
		case isUnsupported(err) && k.essential:
			all[k.name] = []uint32{} // a pod may enable a setting that is unsupported now
		case isUnsupported(err):
		case k.essential && err != nil:
			return nil, fmt.Errorf("read the %s of link %q: %w", k.name, name, err)
		case k.essential:
			return nil, fmt.Errorf("link %q has %d %s; at most %d can be recorded and restored",
				name, len(numbers), k.name, maxNumbers)
		default:
			log.Warn("Cannot read a NIC setting; a pod's changes to it will not be reverted", "interface", name,
				"setting", k.name, "numbers", len(numbers), "error", err)
		}
	}
	return all, nil
}

// checkSameLink verifies that the link still has its name, by which ethtool requests address it.
func (p *Place) checkSameLink(link netlink.Link) error {
	attrs := link.Attrs()
	now, err := p.ByIndex(attrs.Index)
	if err == nil && (now == nil || now.Attrs().Name != attrs.Name) {
		err = fmt.Errorf("link %q was renamed or moved", attrs.Name)
	}
	return err
}

// RestoreSettings writes those of the settings that differ, to a link that is back on the host. It continues after a
// failure, and it verifies each change by reading the setting again. It waits for a card that does not answer, for
// [nicdriver.Timeout] in all. It is idempotent.
//
// Some cards report their tuning only while the link is up, so restore that part last (see [Settings.SplitTuning]).
func (p *Place) RestoreSettings(link netlink.Link, want Settings) error {
	if err := p.checkSameLink(link); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), nicdriver.Timeout)
	defer cancel()
	driver := p.driverOf(link)
	isUp := link.Attrs().RawFlags&unix.IFF_UP != 0
	errs := []error{p.writePolling(link, want)}
	for _, k := range settings {
		if want, known := want[k.name]; known {
			if err := k.restore(ctx, driver, want, isUp); err != nil {
				errs = append(errs, fmt.Errorf("restore the %s of link %q: %w", k.name, link.Attrs().Name, err))
			}
		}
	}
	return errors.Join(errs...)
}

// driver sends an ethtool request to the driver of one link.
type driver func(data []byte) error

func (p *Place) driverOf(link netlink.Link) driver {
	name := link.Attrs().Name
	return func(data []byte) error { return p.Ethtool(name, data) }
}

// isUnsupported reports whether the error means that the driver does not support a request. Some drivers return EINVAL
// for that.
func isUnsupported(err error) bool {
	return errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EINVAL)
}

// setting reads and writes one kind of ethtool setting.
type setting struct {
	name string
	// essential marks a setting that must be readable before a NIC is given to a pod.
	essential bool
	read      func(driver) ([]uint32, error)
	// write changes the setting from the value now to the value want.
	write func(d driver, want, now []uint32) error
	// live, if not nil, copies values from the parameter now into want if they change by themselves or cannot be
	// changed.
	live func(want, now []uint32) []uint32
	// blank, if not nil, recognizes the answer of a driver that succeeds but fills in nothing.
	blank func(numbers []uint32) bool
	// unjudged, if not nil, is like live for values that are worth a write, but whose difference proves nothing.
	unjudged func(want, now []uint32) []uint32
}

func (k setting) isBlank(numbers []uint32) bool { return k.blank != nil && k.blank(numbers) }

// errBlank is transient, because a card that has just been opened or reset fills the setting in a little later.
var errBlank = fmt.Errorf("the card reports no value: %w", unix.EAGAIN)

// restore gives the setting its recorded value. It sends no write again that may still take effect.
func (k setting) restore(ctx context.Context, d driver, recorded []uint32, isUp bool) (err error) {
	if k.isBlank(recorded) { // Releases up to 0.13.0 have recorded such answers.
		return nil
	}
	var pending error
	_ = nicdriver.Retry(ctx, func() error { // Retry would add the end of the context to the card's answer.
		sent := time.Now()
		err = k.restoreOnce(d, recorded, pending)
		if errors.Is(err, errBlank) && !isUp {
			return nil // The card cannot answer before someone opens it.
		}
		if _, wasWritten := errors.AsType[*differentError](err); wasWritten && pending == nil &&
			nicdriver.IsPending(err, sent) {
			pending = errStillChanging
		}
		return err
	})
	if errors.Is(err, errBlank) {
		return k.overwriteBlank(d, recorded, isUp)
	}
	return err
}

// overwriteBlank writes a setting that stays blank, because a pod can set the very value that looks blank.
func (k setting) overwriteBlank(d driver, recorded []uint32, isUp bool) error {
	if now, err := k.read(d); err == nil {
		_ = k.write(d, recorded, now) // Only the next answer tells whether the card is silent.
	}
	err := k.restoreOnce(d, recorded, nil)
	if errors.Is(err, errBlank) && !isUp {
		return nil
	}
	return err
}

var errStillChanging = fmt.Errorf("the card has not finished the change: %w", unix.EAGAIN)

// restoreOnce writes the setting if it differs. If pending is not nil, it stands for the result of the write.
func (k setting) restoreOnce(d driver, recorded []uint32, pending error) error {
	now, err := k.answer(d)
	if isUnsupported(err) {
		if k.essential && len(recorded) > 0 {
			return fmt.Errorf("the driver no longer supports them, but the host had %s: %w", shorten(recorded), err)
		}
		return nil // the NIC has a different driver now, which holds no settings of the pod
	}
	if err != nil {
		return err
	}
	want := k.wantedNow(recorded, now)
	if slices.Equal(want, now) {
		return nil
	}
	setErr := pending
	if pending == nil {
		setErr = k.write(d, want, now)
	}
	if after, err := k.answer(d); err == nil {
		now = after
	} else if !nicdriver.IsTransient(setErr) {
		return err
	}
	mismatch, differs := k.compare(recorded, now)
	switch {
	case !differs && !nicdriver.IsTransient(setErr), slices.Equal(k.wantedNow(recorded, now), now):
		return nil
	case errors.Is(setErr, unix.EOPNOTSUPP) && !k.essential, errors.Is(setErr, errDriverManaged):
		return nil // the setting is read-only, so no pod has changed it
	}
	return errors.Join(setErr, &differentError{mismatch.Want, now})
}

// answer reads the setting, and takes a blank answer for an error.
func (k setting) answer(d driver) ([]uint32, error) {
	now, err := k.read(d)
	if err == nil && k.isBlank(now) {
		return nil, errBlank
	}
	return now, err
}

func (k setting) wantedNow(recorded, now []uint32) []uint32 {
	if k.live == nil || len(recorded) != len(now) {
		return recorded
	}
	return k.live(slices.Clone(recorded), now)
}

// differentError reports that a setting differs from its recorded value.
type differentError struct{ want, now []uint32 }

func (e *differentError) Error() string {
	return fmt.Sprintf("it is %s instead of %s", shorten(e.now), shorten(e.want))
}

// shorten formats numbers for a message and truncates a long list.
func shorten(numbers []uint32) string {
	const most = 24
	if len(numbers) <= most {
		return fmt.Sprint(numbers)
	}
	return fmt.Sprintf("%v and %d more", numbers[:most], len(numbers)-most)
}

// settings lists the settings in the order of restoring. Those that can harm the next pod most come first, and each
// setting comes before those that depend on it.
var settings = []setting{
	flowRules,
	words("private flags", unix.ETHTOOL_GPFLAGS, unix.ETHTOOL_SPFLAGS, 1, 0),
	channels,
	words(RingSizes, unix.ETHTOOL_GRINGPARAM, unix.ETHTOOL_SRINGPARAM, 8, 4, 5, 6, 7),
	coalescing,
	hashing,
	hashFields,
	features,
	flowControl,
	words(messageLevel, unix.ETHTOOL_GMSGLVL, unix.ETHTOOL_SMSGLVL, 1, 0),
}
