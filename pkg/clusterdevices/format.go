// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package clusterdevices

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// PodName returns the pod that has the device, followed by the number of pods waiting for it.
func (u *Use) PodName() string {
	switch {
	case u.Pod == "":
		return ""
	case len(u.Waiting) > 0:
		return fmt.Sprintf("%s/%s (+%d)", u.Namespace, u.Pod, len(u.Waiting))
	}
	return u.Namespace + "/" + u.Pod
}

// Health returns the short forms of the device's problems, or "ok".
func (d *Device) Health() string {
	if len(d.Problems) == 0 {
		if d.State == StateNotPublished {
			return d.Reason
		}
		return "ok"
	}
	words := make([]string, len(d.Problems))
	for i, p := range d.Problems {
		words[i] = p.String()
	}
	return strings.Join(words, ",")
}

// Safe escapes text from the cluster for display on one line. It escapes everything that a terminal would interpret or
// that could disguise the text, such as escape sequences, line breaks and bidirectional controls.
func Safe(text string) string {
	if strings.IndexFunc(text, func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }) < 0 {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, text[0])
		case unicode.IsPrint(r):
			b.WriteRune(r)
		default:
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
		text = text[size:]
	}
	return b.String()
}
