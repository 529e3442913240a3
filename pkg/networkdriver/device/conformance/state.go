// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package conformance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
)

// State is everything about a device on the host that a claim must restore.
type State struct {
	// Properties must be equal afterwards.
	Properties map[string]string
	// Settings are compared as a release compares them.
	Settings nic.Settings
}

// changesTo describes the differences to a later state. Those in tuning do not keep a device out of service.
func (s State) changesTo(after State) (required, tuning []string) {
	all := map[string]string{}
	maps.Copy(all, s.Properties)
	maps.Copy(all, after.Properties)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if was, is := s.Properties[key], after.Properties[key]; was != is {
			required = append(required, fmt.Sprintf("%s was %q and is %q", key, was, is))
		}
	}
	for _, mismatch := range s.Settings.Mismatches(after.Settings) {
		if mismatch.IsTuning {
			tuning = append(tuning, mismatch.String())
		} else {
			required = append(required, mismatch.String())
		}
	}
	return required, tuning
}

var errTuningDiffers = errors.New("its tuning differs")

// compare returns an error that lists how the device's state differs from before, after a reset has had the time to end
// and udev to name the device. It only notes tuning in r, because the agent publishes such a device again.
func (s Suite) compare(ctx context.Context, d device.Extended, before State, r *checkreport.Result) error {
	err := eventually(ctx, nicdriver.Timeout, func() error {
		after, err := s.Node.State(ctx, d)
		if err != nil {
			return fmt.Errorf("read the state of %s: %w", d.IfName(), err)
		}
		required, tuning := before.changesTo(after)
		switch {
		case len(required) > 0:
			return fmt.Errorf("%s is not restored: %s", d.IfName(), strings.Join(required, "; "))
		case len(tuning) > 0:
			return fmt.Errorf("%s is back in service, but %w: %s",
				d.IfName(), errTuningDiffers, strings.Join(tuning, "; "))
		}
		return nil
	})
	if errors.Is(err, errTuningDiffers) {
		r.Notes = append(r.Notes, err.Error())
		return nil
	}
	return err
}
