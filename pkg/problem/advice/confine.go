// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package advice

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Confine quotes each name in an object that the API server has not validated, unless that name is one word. Each
// reader of the plugin calls it, so that no command can put such a name into its own sentence. A quoted name matches no
// object. Messages stay as they are, and need [Quote].
func Confine(object any) {
	if o, ok := object.(metav1.Object); ok {
		owners := o.GetOwnerReferences()
		for i := range owners {
			confine(&owners[i].Kind, &owners[i].Name)
		}
	}
	claim, ok := object.(*resourceapi.ResourceClaim)
	if !ok {
		return
	}
	for i := range claim.Status.ReservedFor {
		confine(&claim.Status.ReservedFor[i].Resource, &claim.Status.ReservedFor[i].Name)
	}
	for _, d := range claim.Status.Devices {
		if n := d.NetworkData; n != nil {
			confine(&n.InterfaceName, &n.HardwareAddress)
		}
		if d.Data != nil && bytes.ContainsFunc(d.Data.Raw, func(r rune) bool { return r != '"' && endsWord(r) }) {
			d.Data.Raw = jsonString.ReplaceAllFunc(d.Data.Raw, confineJSON)
		}
	}
}

func endsWord(r rune) bool {
	return r <= ' ' || r >= unicode.MaxASCII || strings.ContainsRune("\"'`$;|&()<>\\", r)
}

// Word quotes a text that could read as a phrase or a command. Unlike [Name], it accepts all that is usual in the names
// of interfaces and in keys, and leaves its own result unchanged.
func Word(text string) string {
	if !strings.ContainsFunc(text, endsWord) {
		return text
	}
	if plain, err := strconv.Unquote(text); err == nil && strconv.Quote(plain) == text {
		return text
	}
	return strconv.Quote(text)
}

func confine(names ...*string) {
	for _, name := range names {
		*name = Word(*name)
	}
}

var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

func confineJSON(literal []byte) []byte {
	var text string
	_ = json.Unmarshal(literal, &text) // An invalid string becomes an empty one.
	confine(&text)
	literal, _ = json.Marshal(text) // Every string has an encoding.
	return literal
}
