// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package required finds a missing dependency when a component is built, so that it cannot silently drop a behavior.
package required

import (
	"fmt"
	"reflect"
)

// Fields panics if a function, an interface or a pointer in the struct is nil, which is a mistake in the program. As in
// Hive, the tag optional:"true" exempts a field.
func Fields(dependencies any) {
	for field, value := range reflect.ValueOf(dependencies).Fields() {
		switch value.Kind() {
		case reflect.Func, reflect.Interface, reflect.Pointer:
			if value.IsNil() && field.Tag.Get("optional") != "true" {
				panic(fmt.Sprintf("%T.%s is not set", dependencies, field.Name))
			}
		}
	}
}
