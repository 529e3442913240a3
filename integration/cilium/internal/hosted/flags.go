// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package hosted

import (
	"log/slog"
	"slices"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
	"github.com/spf13/pflag"
)

// Flags registers the flags of the configuration T, except those whose values come from Cilium.
type Flags[T cell.Flagger] struct {
	// Values accepts the flags' values, because Hive requires a field for each flag.
	Values map[string]any `mapstructure:",remain"`

	defaults T
	omitted  []string
}

// NewFlags returns the flags of defaults without the omitted ones.
func NewFlags[T cell.Flagger](defaults T, omitted ...string) Flags[T] {
	return Flags[T]{defaults: defaults, omitted: omitted}
}

// Flags implements [cell.Flagger].
func (f Flags[T]) Flags(set *pflag.FlagSet) {
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.defaults.Flags(all)
	all.VisitAll(func(flag *pflag.Flag) {
		if !slices.Contains(f.omitted, flag.Name) {
			set.AddFlag(flag)
		}
	})
}

// Parse builds T from the settings of the whole program. A Hive that never starts decodes them by the usual rules.
func (f Flags[T]) Parse(settings cell.AllSettings) (T, error) {
	var parsed T
	h := hive.New(cell.Config(f.defaults), cell.Invoke(func(c T) { parsed = c }))
	for _, name := range h.Viper().AllKeys() {
		// Cilium's default for its namespace is empty.
		if value, ok := settings[name]; ok && (value != "" || !slices.Contains(f.omitted, name)) {
			h.Viper().Set(name, value)
		}
	}
	err := h.Populate(slog.New(slog.DiscardHandler))
	return parsed, err
}
