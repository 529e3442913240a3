// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package embedded

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cilium/hive/cell"
	"github.com/spf13/pflag"

	"github.com/cilium/networkdriver/pkg/k8s/client/hostapi"
)

const socketFlag = "network-driver-socket-path"

// hostFlags has the driver's flags as the host sees them. Each accepts any text, because the host exits if a value does
// not suit its flag's type. Hive decodes the flags' values into this type, so the elements cannot be [*pflag.Flag].
type hostFlags map[string]any

func newHostFlags(driver *pflag.FlagSet, omitted []string) hostFlags {
	flags := hostFlags{socketFlag: &pflag.Flag{
		Name: socketFlag, DefValue: hostapi.SocketPath, Usage: "Path of the unix socket for " + hostapi.DebugCommand,
	}}
	driver.VisitAll(func(flag *pflag.Flag) {
		if !slices.Contains(omitted, flag.Name) {
			flags[flag.Name] = flag
		}
	})
	return flags
}

// Flags implements [cell.Flagger].
func (f hostFlags) Flags(set *pflag.FlagSet) {
	for _, element := range f {
		flag := element.(*pflag.Flag)
		value := &text{value: flag.DefValue}
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			value = &text{value: strings.Join(list.GetSlice(), ","), isList: true}
		}
		set.VarPF(value, flag.Name, "", flag.Usage).NoOptDefVal = flag.NoOptDefVal
	}
}

// text is a [pflag.Value] that checks nothing.
type text struct {
	value         string
	isList, isSet bool
}

func (t *text) String() string { return t.value }
func (t *text) Type() string   { return "string" }

func (t *text) Set(value string) error {
	if t.isList && t.isSet {
		value = t.value + "," + value
	}
	t.value = value
	t.isSet = true
	return nil
}

// isEnabled is also true for an invalid value, so that the driver reports it.
func isEnabled(host cell.AllSettings) bool {
	return slices.ContainsFunc([]string{"enable-network-driver", "enable-cilium-network-driver"}, func(name string) bool {
		on, err := strconv.ParseBool(textOf(host[name]))
		return on || (err != nil && textOf(host[name]) != "")
	})
}

// settings selects the values of the driver's flags. The host's other settings may be secret.
func (d Driver) settings(flags *pflag.FlagSet, host cell.AllSettings) map[string]string {
	values := map[string]string{socketFlag: textOf(host[socketFlag])}
	flags.VisitAll(func(flag *pflag.Flag) {
		if value := textOf(host[flag.Name]); value != "" || !slices.Contains(d.HostFlags, flag.Name) {
			values[flag.Name] = value
		}
	})
	if d.Overrides != nil {
		maps.Copy(values, d.Overrides())
	}
	return values
}

// textOf returns a setting as it would stand on a command line. A configuration file has other types than strings.
func textOf(setting any) string {
	switch setting := setting.(type) {
	case nil:
		return ""
	case []string:
		return strings.Join(setting, ",")
	case []any:
		var elements []string
		for _, element := range setting {
			elements = append(elements, textOf(element))
		}
		return strings.Join(elements, ",")
	}
	return fmt.Sprint(setting)
}

// apply parses the settings. Only a flag for text or a list takes an empty value, and the others keep their default.
func apply(flags *pflag.FlagSet, settings map[string]string) (err error) {
	flags.VisitAll(func(flag *pflag.Flag) {
		if value, ok := settings[flag.Name]; ok && (value != "" || strings.HasPrefix(flag.Value.Type(), "string")) {
			err = errors.Join(err, flags.Set(flag.Name, value))
		}
	})
	return err
}
