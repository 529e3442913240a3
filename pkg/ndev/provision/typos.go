// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/ndev/spelling"
)

// mistypedFields returns a sentence for each key in a decoded file that its Go type lacks. The path is empty or ends
// with a dot.
func mistypedFields(path string, value any, of reflect.Type) (found []string) {
	for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice {
		of = of.Elem()
	}
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			found = append(found, mistypedFields(fmt.Sprintf("%s[%d].", strings.TrimSuffix(path, "."), i), item, of)...)
		}
	case map[string]any:
		fields := jsonFields(of)
		if len(fields) == 0 { // It is a map, or the file has a value of the wrong type.
			return nil
		}
		for _, key := range slices.Sorted(maps.Keys(value)) {
			switch field, isKnown := fields[key]; {
			case !isKnown:
				closest, _ := spelling.Closest(key, slices.Sorted(maps.Keys(fields)))
				found = append(found, fmt.Sprintf("a network has no field %.128q; correct its name or its indentation "+
					"(the closest field there is %s)", path+key, closest))
			case path != "" || key == "spec" || key == "metadata": // The dry run ignores the status.
				found = append(found, mistypedFields(path+key+".", value[key], field)...)
			}
		}
	}
	return found
}

// jsonFields returns the types of a struct's fields by their JSON names.
func jsonFields(of reflect.Type) map[string]reflect.Type {
	fields := map[string]reflect.Type{}
	if of.Kind() != reflect.Struct {
		return fields
	}
	for field := range of.Fields() {
		switch name, _, _ := strings.Cut(field.Tag.Get("json"), ","); {
		case name == "" && field.Anonymous:
			maps.Copy(fields, jsonFields(field.Type))
		case name != "" && name != "-":
			fields[name] = field.Type
		}
	}
	return fields
}
