// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"encoding/json"
	"errors"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

var errClockAccess = errors.New("must be Read or Steer")

func parseClock(raw json.RawMessage) (access v2alpha1.ClockAccess, _ error) {
	if json.Unmarshal(raw, &access) != nil || access == "" {
		return "", errClockAccess
	}
	return access, nil
}

func (c DeviceConfig) checkClock() error {
	switch {
	case c.Clock == "":
	case c.Clock != v2alpha1.ClockRead && c.Clock != v2alpha1.ClockSteer:
		return errClockAccess
	case c.Driver != "" || c.Bond != nil:
		return errors.New("cannot be combined with driver or bond; remove one of them")
	}
	return nil
}
