// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package types

import (
	_ "embed"
	"encoding/json"
	"slices"
	"strings"
	"sync"
)

//go:embed record_version12.txt
var version12Text string

// version12Fields has the JSON paths of a configuration in release 0.8.0, such as .joined.vlan. The value is true for a
// field, and false for an object that leads to fields.
var version12Fields = sync.OnceValue(func() map[string]bool {
	paths := map[string]bool{}
	for line := range strings.Lines(version12Text) {
		if line[0] == '#' {
			continue
		}
		_, path, _ := strings.Cut(strings.TrimSpace(line), " ")
		for isField := true; path != ""; isField = false {
			paths[path] = isField
			path = path[:strings.LastIndex(path, ".")]
		}
	}
	return paths
})

// fitsVersion12 reports whether release 0.8.0 knows every field of the recorded configuration.
func (c DeviceConfig) fitsVersion12() bool {
	var config any
	encoded, err := json.Marshal(c.WithLease(nil))
	return err != nil || json.Unmarshal(encoded, &config) != nil || !hasLaterField(config, "")
}

// hasLaterField reports whether the decoded JSON at the path has a field that release 0.8.0 lacks.
func hasLaterField(value any, path string) bool {
	switch value := value.(type) {
	case []any:
		return slices.ContainsFunc(value, func(element any) bool { return hasLaterField(element, path) })
	case map[string]any:
		for name, inner := range value {
			isField, isKnown := version12Fields()[path+"."+name]
			if !isKnown || !isField && hasLaterField(inner, path+"."+name) {
				return true
			}
		}
	}
	return false
}
