// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each released field keeps its version, and every later field gets the strict one.
func TestEveryRecordFieldHasAVersion(t *testing.T) {
	listed := map[string]int{}
	for line := range strings.Lines(version12Text) {
		var path string
		var version int
		if _, err := fmt.Sscan(line, &version, &path); err == nil {
			listed[path] = version
		}
	}
	var config DeviceConfig
	eachField(t, reflect.ValueOf(&config).Elem(), "", func(path string) {
		if strings.HasPrefix(path, ".joined.lease") {
			return // only the journal stores a lease
		}
		got := max(RecordVersionOf(config), RecordVersionExtended)
		assert.Equal(t, cmp.Or(listed[path], RecordVersionStrict), got, "RecordVersionOf for the field %s", path)
		delete(listed, path)
	})
	require.Empty(t, listed, "these fields are stored in clusters, and must stay")
}

func TestLaterFields(t *testing.T) {
	for config, isLater := range map[string]bool{
		`{"vlan":5,"joined":{"routes":[{"to":"::/0"}]},"interfaceSysctlIPv4":{"any_key":"1"}}`: false,

		`{"later":1}`:             true,
		`{"joined":{"later":{}}}`: true,
		`{"joined":{"routes":[{"to":"::/0"},{"later":1}]}}`: true,
	} {
		var decoded any
		require.NoError(t, json.Unmarshal([]byte(config), &decoded))
		assert.Equal(t, isLater, hasLaterField(decoded, ""), config)
	}

	const record = `{"version":%d,"manager":"m","podUID":"p","bootID":"b","device":{},"config":%s}`
	for version := RecordVersion; version <= RecordVersionStrict; version++ {
		_, err := DecodeRecord(fmt.Appendf(nil, record, version, `{"cni":{"later":1}}`))
		require.ErrorContains(t, err, `unknown field "later"`, version)
		_, err = DecodeRecord(fmt.Appendf(nil, record, version, `{"addresses":["192.0.2.1/24"]}`))
		require.NoError(t, err, version)
	}
}

// eachField sets one stored field of v at a time, and calls visit with its JSON path.
func eachField(t *testing.T, v reflect.Value, path string, visit func(path string)) {
	defer v.SetZero()
	if text, ok := v.Addr().Interface().(encoding.TextUnmarshaler); ok {
		for _, sample := range []string{"192.0.2.1", "192.0.2.0/24", "192.0.2.1-192.0.2.9", "2030-01-01T00:00:00Z"} {
			if text.UnmarshalText([]byte(sample)) == nil {
				break
			}
		}
		require.False(t, v.IsZero(), "add a sample for %s", path)
		visit(path)
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		eachField(t, v.Elem(), path, visit)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		eachField(t, v.Index(0), path, visit)
	case reflect.Struct:
		for field, value := range v.Fields() {
			switch name, _, _ := strings.Cut(field.Tag.Get("json"), ","); {
			case name == "-" || !field.IsExported():
			case name != "":
				eachField(t, value, path+"."+name, visit)
			case field.Anonymous:
				eachField(t, value, path, visit)
			default:
				eachField(t, value, path+"."+field.Name, visit)
			}
		}
	default:
		for _, sample := range []string{`1`, `true`, `"a"`, `{"a":null}`} {
			if json.Unmarshal([]byte(sample), v.Addr().Interface()) == nil {
				break
			}
		}
		require.False(t, v.IsZero(), "add a sample for %s", path)
		visit(path)
	}
}
