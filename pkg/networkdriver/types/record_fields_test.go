// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import (
	"encoding"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A field without its own version would be recorded as version 8, so an older agent would accept and ignore it.
func TestEveryRecordFieldHasAVersion(t *testing.T) {
	text, err := os.ReadFile("testdata/fields.txt")
	require.NoError(t, err)
	listed := map[string]int{}
	for line := range strings.Lines(string(text)) {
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
		if version, found := listed[path]; found {
			assert.Equal(t, version, got, "RecordVersionOf for the field %s", path)
		} else {
			t.Errorf("unlisted field %s gets version %d; give it the unreleased version in RecordVersionOf, "+
				"and add it to testdata/fields.txt", path, got)
		}
		delete(listed, path)
	})
	require.Empty(t, listed, "these fields are stored in clusters, and must stay")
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
