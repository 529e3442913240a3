// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package v2alpha1

import (
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// Limits and messages from the CRD schema.
const (
	maxIfaces      = 64
	maxPFSelectors = 16
	maxVfCount     = 4096
	minPFMTU       = 68
	maxPFMTU       = 65535

	resizeMessage     = "resize: WhenFree needs a vfCount of 1 or more"
	pfSelectorMessage = "a selector needs vendorIDs, deviceIDs, drivers or pciAddrs"
)

func (c *SRIOVDeviceManagerConfig) validate(path *field.Path) field.ErrorList {
	ifaces := path.Child("ifaces")
	errs := validateLength(ifaces, len(c.Ifaces), maxIfaces)
	seen := map[string]bool{}
	for i, iface := range c.Ifaces {
		name := ifaces.Index(i).Child("ifName")
		if seen[iface.IfName] {
			errs = append(errs, field.Duplicate(name, iface.IfName))
		}
		seen[iface.IfName] = true
		errs = append(errs, altNameFormat.validate(name, iface.IfName)...)
		errs = append(errs, validatePFSettings(ifaces.Index(i), iface.VfCount, iface.MTU, iface.Resize)...)
	}
	selectors := path.Child("pfSelectors")
	errs = append(errs, validateLength(selectors, len(c.PFSelectors), maxPFSelectors)...)
	for i, s := range c.PFSelectors {
		if len(s.PciAddrs)+len(s.VendorIDs)+len(s.DeviceIDs)+len(s.Drivers) == 0 {
			errs = append(errs, field.Required(selectors.Index(i), pfSelectorMessage))
		}
		errs = append(errs, altNameFormat.validateSet(selectors.Index(i).Child("ifNames"), s.IfNames, maxIfaces)...)
		errs = append(errs, validateHardware(selectors.Index(i), s.PciAddrs, s.VendorIDs, s.DeviceIDs, s.Drivers)...)
		errs = append(errs, validatePFSettings(selectors.Index(i), s.VfCount, s.MTU, s.Resize)...)
	}
	return errs
}

func validatePFSettings(path *field.Path, vfCount, mtu int32, resize string) field.ErrorList {
	errs := validateRange(path.Child("vfCount"), vfCount, 0, maxVfCount)
	if mtu != 0 {
		errs = append(errs, validateRange(path.Child("mtu"), mtu, minPFMTU, maxPFMTU)...)
	}
	switch {
	case resize == ResizeWhenFree && vfCount == 0:
		errs = append(errs, field.Invalid(path.Child("resize"), resize, resizeMessage))
	case resize != "" && resize != ResizeNever && resize != ResizeWhenFree:
		errs = append(errs, field.NotSupported(path.Child("resize"), resize, []string{ResizeNever, ResizeWhenFree}))
	}
	return errs
}
