// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package strictjson

import (
	"strings"
	"testing"
)

func TestUnmarshal(t *testing.T) {
	var v struct{ A int }
	if err := Unmarshal([]byte("{\"a\": 1}\n"), &v); err != nil || v.A != 1 {
		t.Fatalf("got %+v, %v", v, err)
	}
	for input, want := range map[string]string{
		`{"b": 1}`:    `unknown field "b"`,
		`{"a": 1} {}`: ErrTrailingData.Error(),
		`{"a": 1}}`:   ErrTrailingData.Error(),
		`{"a": "1"}`:  "cannot unmarshal string",
		``:            "EOF",
	} {
		if err := Unmarshal([]byte(input), &v); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", input, err, want)
		}
	}
}
