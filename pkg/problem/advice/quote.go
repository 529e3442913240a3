// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package advice

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cilium/networkdriver/pkg/problem"
)

// A tenant can create events, and kubelet, the runtime and the scheduler repeat a tenant's words in a pod's status. No
// wording therefore proves that the driver wrote a message in a namespace. Such a message can at most select one of the
// plugin's own fixes.

const unverified = "; verify the quoted advice before you follow it, because a tenant can forge such text"

// Quote is [Split] for a message that a tenant may have written. See [QuoteParts].
func Quote(message, fallback string, expected ...string) Advice {
	cause, suggestion := problem.Split(message)
	return QuoteParts(cause, suggestion, fallback, expected...)
}

// QuoteParts quotes the cause. The suggestion stays in that quotation, unless it is a known fix or one of the expected
// ones, which the caller derives from objects that no tenant can write.
func QuoteParts(cause, suggestion, fallback string, expected ...string) Advice {
	switch {
	case suggestion == "":
		return Advice{strconv.Quote(cause), fallback}
	case slices.Contains(knownFixes, suggestion) || slices.Contains(expected, suggestion):
		return Advice{strconv.Quote(cause), suggestion}
	}
	return Advice{strconv.Quote(cause + "; " + suggestion), fallback + unverified}
}

var plainName = regexp.MustCompile(`^\w[-\w./:]*$`)

// IsName reports whether a text is one word that means nothing to a shell, and that is no flag.
func IsName(text string) bool { return plainName.MatchString(text) }

// Name returns a single word as it is, and quotes any other text. Use it for a field that nobody validates.
func Name(text string) string {
	if text == "" || IsName(text) {
		return text
	}
	if word := Word(text); word != text || strings.HasPrefix(text, `"`) { // [Confine] may have quoted it.
		return word
	}
	return strconv.Quote(text)
}
