// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	"github.com/cilium/networkdriver/pkg/problem"
)

// pfSetting is a part of a VF table entry that has its own netlink request.
type pfSetting struct {
	// describe formats the setting and its value for messages.
	describe func(VFSettings) string
	// same reports whether the setting has the wanted value. A setting that want leaves unset always matches.
	same func(now, want VFSettings) bool
	// set applies the wanted value, if want has one.
	set func(k kernel, pfIndex, vf int, now, want VFSettings) error
	// isVLAN marks the setting for the VLAN.
	isVLAN bool
}

// macSetting is the administrative MAC address, which the PF gives to the VF's driver. If none is wanted, the interface
// chooses its own.
var macSetting = pfSetting{
	describe: func(s VFSettings) string { return "address " + cmp.Or(s.MAC, "none") },
	same:     func(now, want VFSettings) bool { return want.MAC == "" || now.MAC == want.MAC },
	set:      func(k kernel, pf, vf int, _, want VFSettings) error { return k.SetVFMAC(pf, vf, want.MAC) },
}

// vlanSetting is the VF's VLAN, with its priority and protocol.
var vlanSetting = pfSetting{
	describe: func(s VFSettings) string {
		text := fmt.Sprintf("VLAN %d", s.VLAN)
		if s.QoS != 0 {
			text += fmt.Sprintf(" with priority %d", s.QoS)
		}
		if s.VLANProto != 0 {
			text += " of 802.1ad"
		}
		return text
	},
	same: func(now, want VFSettings) bool { return now.sameVLAN(want) },
	set:  func(k kernel, pf, vf int, _, want VFSettings) error { return k.SetVFVLAN(pf, vf, want) },

	isVLAN: true,
}

// pfSettings lists all settings. The VLAN is first, so that no other setting can let a frame leave the VLAN.
var pfSettings = []pfSetting{
	vlanSetting,
	{
		describe: func(s VFSettings) string { return "trust " + onOff(s.Rights.Trust) },
		same:     func(now, want VFSettings) bool { return asWanted(now.Rights.Trust, want.Rights.Trust) },
		set: func(k kernel, pf, vf int, _, want VFSettings) error {
			if want.Rights.Trust == nil {
				return nil
			}
			return k.SetVFTrust(pf, vf, *want.Rights.Trust)
		},
	},
	{
		describe: func(s VFSettings) string { return "spoofCheck " + onOff(s.Rights.SpoofCheck) },
		same:     func(now, want VFSettings) bool { return asWanted(now.Rights.SpoofCheck, want.Rights.SpoofCheck) },
		set: func(k kernel, pf, vf int, _, want VFSettings) error {
			if want.Rights.SpoofCheck == nil {
				return nil
			}
			return k.SetVFSpoofCheck(pf, vf, *want.Rights.SpoofCheck)
		},
	},
	{
		describe: func(s VFSettings) string { return "linkState " + s.Rights.LinkState },
		same: func(now, want VFSettings) bool {
			return want.Rights.LinkState == "" || now.Rights.LinkState == want.Rights.LinkState
		},
		set: func(k kernel, pf, vf int, _, want VFSettings) error {
			if want.Rights.LinkState == "" {
				return nil
			}
			return k.SetVFLinkState(pf, vf, want.Rights.LinkState)
		},
	},
	{
		describe: describeRates,
		same:     sameRates,
		set: func(k kernel, pf, vf int, now, want VFSettings) error {
			lowest := cmp.Or(want.Rights.MinTxRate, now.Rights.MinTxRate)
			highest := cmp.Or(want.Rights.MaxTxRate, now.Rights.MaxTxRate)
			if lowest == nil || highest == nil {
				return errors.New("the PF does not report the VF's rate limits")
			}
			return k.SetVFRates(pf, vf, *lowest, *highest)
		},
	},
	macSetting,
}

func describeRates(s VFSettings) string {
	return fmt.Sprintf("minTxRate %s and maxTxRate %s", rate(s.Rights.MinTxRate), rate(s.Rights.MaxTxRate))
}

func sameRates(now, want VFSettings) bool {
	return asWanted(now.Rights.MinTxRate, want.Rights.MinTxRate) && asWanted(now.Rights.MaxTxRate, want.Rights.MaxTxRate)
}

// rateStep is the rounding error in Mbit/s that is accepted from a PF, or a tenth of the rate if that is larger. Some
// PFs round to steps that depend on the link speed.
const rateStep = 50

// expected returns the entry that the VF table shows after want is applied, including rounded rates.
func (d *VFDevice) expected(want VFSettings) VFSettings {
	if d.Rates != nil {
		want.Rights.MinTxRate = roundedRate(d.Rates.MinTx, want.Rights.MinTxRate)
		want.Rights.MaxTxRate = roundedRate(d.Rates.MaxTx, want.Rights.MaxTxRate)
	}
	return want
}

// roundedRate returns the PF's rate if rounding explains its difference from the wanted rate. Otherwise, it returns the
// wanted rate.
func roundedRate(has int, want *int) *int {
	if want == nil || *want == 0 || has == 0 || max(has-*want, *want-has) > max(*want/10, rateStep) {
		return want
	}
	return &has
}

func asWanted[T comparable](now, want *T) bool { return want == nil || (now != nil && *now == *want) }

func onOff(b *bool) string {
	switch {
	case b == nil:
		return "as it is"
	case *b:
		return "on"
	default:
		return "off"
	}
}

func rate(mbits *int) string {
	if mbits == nil {
		return "as it is"
	}
	return fmt.Sprint(*mbits, " Mbit/s")
}

// differences returns the settings that do not have the wanted value.
func differences(now, want VFSettings) []pfSetting {
	var differ []pfSetting
	for _, s := range pfSettings {
		if !s.same(now, want) {
			differ = append(differ, s)
		}
	}
	return differ
}

// changeAll applies all settings that differ. If one setting fails, changeAll undoes the others.
func (m *Manager) changeAll(ctx context.Context, vf *virtFn, found, want VFSettings) error {
	differ := differences(found, want)
	for i, s := range differ {
		err := m.change(ctx, vf, s, found, want)
		if err == nil {
			continue
		}
		// The undo includes the failed change if that change may have been partly applied.
		if !nicdriver.IsTransient(err) && !errors.Is(err, unix.EOPNOTSUPP) {
			i++
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		for _, back := range slices.Backward(differ[:i]) {
			if undo := m.change(ctx, vf, back, want, found); undo != nil {
				m.log.Error("Cannot restore a VF's setting after a failed change", "device", vf.name(), "error", undo)
				err = device.NotUndone(err)
			}
		}
		return err
	}
	return nil
}

// undoTimeout limits the undo of a failed change, which runs even if the caller's context has ended.
const undoTimeout = 2 * nicdriver.Timeout

// settingsToRestore returns the current values of the VF settings that wanted changes. It fails if the PF does not
// report such a setting, because the setting could not be restored.
func settingsToRestore(found, wanted types.VFRights) (types.VFRights, error) {
	var was types.VFRights
	var missing []string
	if wanted.Trust != nil {
		was.Trust = found.Trust
		if was.Trust == nil {
			missing = append(missing, "trust")
		}
	}
	if wanted.SpoofCheck != nil {
		was.SpoofCheck = found.SpoofCheck
		if was.SpoofCheck == nil {
			missing = append(missing, "spoofCheck")
		}
	}
	if wanted.LinkState != "" {
		was.LinkState = found.LinkState
		if was.LinkState == "" {
			missing = append(missing, "linkState")
		}
	}
	if wanted.MinTxRate != nil || wanted.MaxTxRate != nil {
		was.MinTxRate = found.MinTxRate
		was.MaxTxRate = found.MaxTxRate
		if was.MinTxRate == nil || was.MaxTxRate == nil {
			missing = append(missing, "minTxRate and maxTxRate")
		}
	}
	if len(missing) > 0 {
		return types.VFRights{}, problem.Unsupported(fmt.Errorf(
			"vf: the PF does not report the VF settings %v, so the agent could not restore them after the pod exits",
			missing))
	}
	return was, nil
}
