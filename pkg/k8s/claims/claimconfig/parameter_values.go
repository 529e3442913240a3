// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimparams"
)

// parse decodes and checks a value. The error starts with the parameter's name.
func (p parameter) parse(c *DeviceConfig, raw json.RawMessage) error {
	err := p.checkType(raw)
	if err == nil {
		err = p.decode(c, raw)
	}
	if _, isItem := errors.AsType[itemError](err); isItem {
		return fmt.Errorf("%s%w", p.Name, err)
	} else if err != nil {
		return fmt.Errorf("%s: %w", p.Name, err)
	}
	return nil
}

// checkType checks what the table says about a value.
func (p parameter) checkType(raw json.RawMessage) error {
	switch p.Type {
	case claimparams.Bool:
		return checkScalar[bool](raw)
	case claimparams.Integer:
		var number int
		if json.Unmarshal(raw, &number) != nil {
			return fmt.Errorf("%.64s is not a whole number from %d to %d%s", raw, p.Min, p.Max, unquoteHint(raw))
		}
		return p.checkNumber(number)
	case claimparams.List:
		var items []json.RawMessage
		if json.Unmarshal(raw, &items) != nil || len(items) < p.Min || len(items) > p.Max {
			return fmt.Errorf("must be a list of %d to %d %s", p.Min, p.Max, p.Name)
		}
		return nil
	case claimparams.Object:
		if !bytes.HasPrefix(raw, []byte("{")) {
			return errors.New("must be an object such as " + p.Example)
		}
		return nil
	}
	return checkScalar[string](raw)
}

func checkScalar[T bool | string](raw json.RawMessage) error {
	err := json.Unmarshal(raw, new(T))
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("a JSON %s is not a %s%s", typeErr.Value, typeErr.Type, unquoteHint(raw))
	}
	return err
}

func (p parameter) checkNumber(number int) error {
	if number < p.Min || number > p.Max {
		return fmt.Errorf("%d is not in %d..%d", number, p.Min, p.Max)
	}
	return nil
}

// decode stores a value of the right type. Only a bool and an integer need no case, because the table has all their
// rules.
func (p parameter) decode(c *DeviceConfig, raw json.RawMessage) (err error) {
	switch p.Name {
	case "network":
		c.Network, err = parseChecked(raw, ValidateNetworkName)
	case "podIfName":
		c.PodIfName, err = parseChecked(raw, ValidatePodIfName)
	case "addresses":
		c.Addresses, err = parseItems(raw, parseAddress)
	case "routes":
		c.Routes, err = parseItems(raw, parseRoute)
	case "driver":
		c.Driver, err = parseChecked(raw, validateDriver)
	case "clock":
		c.Clock, err = parseClock(raw)
	case "ipv4Addr":
		c.IPv4Addr, err = parseAddressOf(IPv4, raw)
	case "ipv6Addr":
		c.IPv6Addr, err = parseAddressOf(IPv6, raw)
	case "mac":
		c.MAC, err = parseMAC(raw)
	case "cni":
		c.CNI, err = parseCNI(raw)
	case "interfaceSysctlIPv4":
		c.InterfaceSysctlIPv4, err = parseSysctls(raw, p.Sysctls)
	case "interfaceSysctlIPv6":
		c.InterfaceSysctlIPv6, err = parseSysctls(raw, p.Sysctls)
	case "bridgePort":
		c.BridgePort, err = parseBridgePort(raw)
	case "bond":
		c.Bond, err = parseBond(raw)
	default:
		if p.Type != claimparams.Bool && p.Type != claimparams.Integer {
			return errors.New("the driver has no check for this parameter's values")
		}
		err = json.Unmarshal(raw, p.in(c).Addr().Interface())
	}
	return err
}

func parseChecked(raw json.RawMessage, check func(string) error) (string, error) {
	text, err := parseString(raw)
	if err != nil {
		return "", err
	}
	return text, check(text)
}

// itemError starts with the index of a list's item, such as "[0]".
type itemError struct{ error }

func (e itemError) Unwrap() error { return e.error }

// parseItems decodes a list. The text of an error from parseItem is appended to the item's path, so it starts with ": "
// or with ".field: ".
func parseItems[T any](raw json.RawMessage, parseItem func(json.RawMessage, *T) error) ([]T, error) {
	var items []json.RawMessage
	if err := json.Unmarshal(raw, &items); err != nil {
		return nil, err
	}
	parsed := make([]T, len(items))
	for i, item := range items {
		if err := parseItem(item, &parsed[i]); err != nil {
			return nil, itemError{fmt.Errorf("[%d]%w", i, err)}
		}
	}
	return parsed, nil
}

var quotedScalar = regexp.MustCompile(`^"(0|[1-9][0-9]{0,9}|true|false)"$`)

// unquoteHint returns the end of an error message if a number or a boolean was written as a string, and otherwise "".
func unquoteHint(raw json.RawMessage) string {
	if match := quotedScalar.FindSubmatch(raw); match != nil {
		return "; remove the quotes and write " + string(match[1])
	}
	return ""
}
