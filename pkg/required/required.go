// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package required finds a missing dependency when a component is built, so that it cannot silently drop a behavior.
package required

import (
	"fmt"
	"reflect"
)

// Fields panics if an exported function, interface, pointer or slice in the struct is nil, which is a mistake in the
// program. As in Hive, the tag optional:"true" exempts a field. The argument may be a pointer to the struct.
func Fields(dependencies any) {
	for field, value := range reflect.Indirect(reflect.ValueOf(dependencies)).Fields() {
		switch value.Kind() {
		case reflect.Func, reflect.Interface, reflect.Pointer, reflect.Slice:
			if value.IsNil() && field.IsExported() && field.Tag.Get("optional") != "true" {
				panic(fmt.Sprintf("%T.%s is not set", dependencies, field.Name))
			}
		}
	}
}
