// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package ifname has the kernel's rules for the names of interfaces. Unlike package nic, it builds on every system.
package ifname

import (
	"errors"
	"fmt"
	"unicode"
	"unicode/utf8"
)

// MaxLen and MaxAltLen are IFNAMSIZ and ALTIFNAMSIZ without the terminating zero.
const MaxLen, MaxAltLen = 15, 127

// Validate checks a name as dev_valid_name in net/core/dev.c does. It also rejects unprintable characters, and %, which
// the kernel treats as a pattern.
func Validate(name string) error { return validate(name, MaxLen) }

// ValidateAlt checks an alternative name, which may be longer than an interface name and may contain %.
func ValidateAlt(name string) error { return validate(name, MaxAltLen) }

func validate(name string, maxLen int) error {
	switch {
	case name == "":
		return errors.New("must not be empty")
	case len(name) > maxLen:
		return fmt.Errorf("%.64q is %d bytes long, at most %d are allowed", name, len(name), maxLen)
	case name == "." || name == "..":
		return fmt.Errorf("%q is not an interface name", name)
	case !utf8.ValidString(name):
		return fmt.Errorf("%q is not valid UTF-8", name)
	}
	for _, r := range name {
		// Decoding JSON replaces invalid UTF-8 with RuneError.
		if r == '/' || r == ':' || (r == '%' && maxLen == MaxLen) ||
			r == utf8.RuneError || unicode.IsSpace(r) || !unicode.IsPrint(r) {
			return fmt.Errorf("%q contains %q, which an interface name must not", name, r)
		}
	}
	return nil
}
