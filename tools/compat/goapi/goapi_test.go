// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package goapi

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const released = `package lib
import ("iter"; "time")
type Link struct { Name string; Peer *Link; options }
type options struct { MTU int }
func (l *Link) Up(time.Duration) error { return nil }
func (l *Link) Peers() iter.Seq[*Link] { return nil }
type Opener interface { Open() *Link }
type Set[T comparable] map[T]bool
func (s Set[T]) Has(T) bool { return false }
const Max = 15
func New(...string) *Link { return nil }
`

// forwarder is the public package after its code has moved to an internal package, where Link is called Device.
const forwarder = `package lib
import "example.com/m/internal/impl"
type Link = impl.Device
type Opener = impl.Opener
type Set[T comparable] = impl.Set[T]
const Max = impl.Max
func New(names ...string) *Link { return impl.New(names...) }
`

func describe(t *testing.T, files map[string]string) string { return load(t, files).Description }

func load(t *testing.T, files map[string]string) API {
	dir := t.TempDir()
	files["go.mod"] = "module example.com/m\n\ngo 1.26\n"
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	api, err := Describe(dir, "./...")
	require.NoError(t, err)
	return api
}

func TestIncompatibleSeesThroughAliases(t *testing.T) {
	before := describe(t, map[string]string{"pkg/lib/lib.go": released})
	moved := strings.NewReplacer("package lib", "package impl", "Link", "Device").Replace(released)
	for _, test := range []struct{ name, old, new, want string }{
		{name: "type moved and renamed"},
		{"field added", "Name string", "Name, Alias string", ""},
		{"method removed", ") Up(", ") up(", "(*pkg/lib.Link).Up: removed"},
		{"parameter of another module changed", "time.Duration", "time.Month", "(*pkg/lib.Link).Up: changed"},
		{"type argument changed", "Seq[*Device]", "Seq[string]", "(*pkg/lib.Link).Peers: changed"},
		{"field removed", "Name string;", "", "pkg/lib.Link.Name: removed"},
		{"field changed", "Name string", "Name int", "pkg/lib.Link.Name: changed from string to int"},
		{"promoted field removed", "MTU int", "", "pkg/lib.Link.Promoted_MTU: removed"},
		{"no longer comparable", "MTU int", "MTU int; f func()", "pkg/lib.Link: old is comparable, new is not"},
		{"interface method added", "Open()", "Close(); Open()", "Opener.Close: added"},
		{"method of a generic type removed", ") Has(", ") has(", "Has: removed"},
		{"constant changed", "15", "16", "pkg/lib.Max: value changed from 15 to 16"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			changes, err := Incompatible(before, describe(t, map[string]string{
				"pkg/lib/lib.go":        forwarder,
				"internal/impl/impl.go": strings.Replace(moved, test.old, test.new, 1),
			}))
			require.NoError(t, err)
			if test.want == "" {
				require.Empty(t, changes)
				return
			}
			require.Len(t, changes, 1)
			require.Contains(t, changes[0], test.want)
		})
	}
}

func TestIncompatibleReportsRenamedFunction(t *testing.T) {
	changes, err := Incompatible(
		describe(t, map[string]string{"pkg/lib/lib.go": released}),
		describe(t, map[string]string{"pkg/lib/lib.go": strings.Replace(released, "func New", "func Make", 1)}))
	require.NoError(t, err)
	require.Equal(t, []string{"pkg/lib.New: removed"}, changes)
}

func TestDeprecatedAdditions(t *testing.T) {
	const module = `package impl
type Mover struct { Config Config; State; options }
type options struct { MTU int }
type Config struct { Path string }
type State struct { Up bool }
// more
---
// Deprecated: The package gets no new names.
package old
import "example.com/m/internal/impl"
type Mover = impl.Mover
// more names
---
package lib
import "example.com/m/internal/impl"
func Read() impl.State { return impl.State{} }
// more API
`
	version := func(t *testing.T, old, new string) API {
		files := strings.Split(strings.Replace(module, old, new, 1), "---\n")
		return load(t, map[string]string{
			"internal/impl/impl.go": files[0], "pkg/old/old.go": files[1], "pkg/lib/lib.go": files[2],
		})
	}
	before := version(t, "", "").Description
	for _, test := range []struct{ name, old, new, want string }{
		{"field behind an alias", "{ Config Config", "{ Log bool; Config Config", "internal/impl.Mover.Log: added"},
		{"field of a field", "Path string", "Path, Root string", "internal/impl.Config.Root: added"},
		{"method behind an alias", "// more", "func (*Mover) Move() {}", "(*internal/impl.Mover).Move: added"},
		{"name in the deprecated package", "// more names", "const Max = 1", "pkg/old.Max: added"},
		{"field of an unexported embedded type", "MTU int", "MTU, Queue int", "internal/impl.Mover.Promoted_Queue: added"},
		{"method that a supported package reaches too", "// more", "func (State) Check() {}", ""},
		{"unexported field", "Path string", "Path, root string", ""},
		{"function of the internal package", "// more", "func Move(*Mover) {}", ""},
		{"field that a supported package reaches too", "Up bool", "Up, Down bool", ""},
		{"name in a supported package", "// more API", "const Max = 1", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			additions, err := version(t, test.old, test.new).DeprecatedAdditions(before)
			require.NoError(t, err)
			require.Equal(t, test.want, strings.Join(additions, "\n"))
		})
	}
}
