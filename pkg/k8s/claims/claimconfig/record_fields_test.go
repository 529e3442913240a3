// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"encoding"
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStoredFieldsStay(t *testing.T) {
	stored, err := os.ReadFile("testdata/stored-fields.txt")
	require.NoError(t, err)
	var paths []string
	eachField(t, reflect.ValueOf(&DeviceConfig{}).Elem(), "", func(path string) { paths = append(paths, path) })
	require.Subset(t, paths, strings.Fields(string(stored)), "these fields are stored in clusters, and must stay")
}

func TestEveryVersionIsReadAlike(t *testing.T) {
	const record = `{"version":%d,"manager":"m","podUID":"p","bootID":"b","device":{},"config":%s}`
	for version := 1; version <= RecordVersion; version++ {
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
