// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package advice words causes and their fixes for kubectl ndev.
package advice

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Advice is a cause and its fix. The zero value means that nothing is wrong.
type Advice struct {
	Cause string `json:"cause"`
	Fix   string `json:"fix"`
}

// String returns the advice in the form of the driver's messages.
func (a Advice) String() string { return a.Cause + "; " + a.Fix }

// A fix is an instruction, a condition or a command after a semicolon or a colon.
const (
	// openers start a fix wherever they stand.
	openers = `also set|ask|boot|choose|correct|do without|end|exclude|give|if|in the subnet manager|install|leave|` +
		`lower|merge|migrate|narrow|put|recreate|restart|see|turn|use|widen|ip link|bridge vlan|kubectl`
	// steps can also be the steps of a wrapped error, as in "add route: set the MTU". They count after a semicolon.
	steps = `add|bring|change|check|configure|create|delete|enable|free|list|load|make|move|name|raise|remove|request|run|` +
		`select|set|start|stop|to|wait|write`
	// phrases are the instructions with those verbs that follow a colon.
	phrases = `add \S+ to the Helm|bind \S+ again|change the pool's|check (?:the|that|dmesg)|(?:clear|connect|load|take) it|` +
		`configure the representor|delete (?:that|those|the pods?|the ipvlan)|enable [A-Z]+|let fewer|list one|make the pool's|` +
		`name (?:a|it)|remove (?:it|one|the pod's|the loop|securityContext\S*)|request another|run one|` +
		`set (?:the Helm|vlan|Cilium's|keepAddresses|resize:|sriov\S+)|start the node|wait (?:until|for the next)`
)

var fixStart = regexp.MustCompile(`(?:; (?:` + steps + `)|[;:] (?:` + openers + `|` + phrases + `))(?:[ ,]|$)`)

var quoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"?`)

// Mask blanks what a message quotes, and keeps its length. Such text can be a tenant's, and must not pass for the
// driver's words.
func Mask(message string) string {
	return quoted.ReplaceAllStringFunc(message, func(text string) string { return strings.Repeat("_", len(text)) })
}

// Split divides a message of the driver into its cause and its fix. fallback is the fix of a message that has none.
func Split(message, fallback string) Advice {
	at := fixStart.FindStringIndex(Mask(message))
	if at == nil {
		return Advice{message, fallback}
	}
	a := Advice{message[:at[0]], message[at[0]+len("; "):]}
	if strings.HasPrefix(a.Fix, "ip link ") || strings.HasPrefix(a.Fix, "bridge vlan ") {
		a.Fix = "on the node, run: " + a.Fix
	}
	return a
}

// Some lists the first few names, and counts the others.
func Some(names []string) string {
	const shown = 3
	if len(names) > shown+1 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

// Count returns a number with a noun, such as "1 device" or "2 devices".
func Count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// Similar is like [Some], but starts with the names that differ least from a mistyped one.
func Similar(typed string, names []string) string {
	difference := func(name string) int {
		a, b := typed, name
		for a != "" && b != "" && a[0] == b[0] {
			a, b = a[1:], b[1:]
		}
		for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
			a, b = a[:len(a)-1], b[:len(b)-1]
		}
		return len(a) + len(b)
	}
	return Some(slices.SortedFunc(slices.Values(names), func(a, b string) int {
		return cmp.Or(difference(a)-difference(b), cmp.Compare(a, b))
	}))
}
