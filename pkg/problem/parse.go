// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package problem

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Problem is what a message about a claim, a pod or a device says.
type Problem struct {
	Reason Reason
	// Cause is without the names that the reader has not chosen. Fix may be empty.
	Cause, Fix string
	// Network is the network that the problem is about, or "".
	Network   string
	Permanent bool
	// FromAgent is false for a message in which kubelet, the runtime or another driver may be speaking.
	FromAgent bool
}

// pattern compiles an expression at its first use. The gate hook imports this package and runs at every container's start.
func pattern(expression string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expression) })
}

var (
	reasonMark  = pattern(`\breason ([A-Z][A-Za-z]+): `)
	networkMark = pattern(`\bnetwork ([-.a-z0-9]+):`)
	quoted      = pattern(`"(?:[^"\\]|\\.)*"?`)
)

// Parse reads a message, which may have passed through the runtime and kubelet. A message without a reason, such as
// one of kubelet itself, counts as [Failed].
func Parse(message string) Problem {
	var p Problem
	masked := mask(message)
	if at := strings.Index(masked, afterPermanent); at >= 0 {
		p.Permanent = true
		message = message[:at]
		masked = masked[:at]
	}
	if m := networkMark().FindStringSubmatch(masked); m != nil {
		p.Network = m[1]
	}
	at := reasonMark().FindStringSubmatchIndex(masked)
	if at == nil {
		p.Reason = Failed
		p.Cause, p.Fix = Split(shorten(message))
		return p
	}
	p.Reason = Reason(message[at[2]:at[3]])
	p.FromAgent = true
	p.Cause, p.Fix, _ = cutFix(shorten(message[at[1]:]))
	return p
}

// IsAboutClaim reports whether a message is the agent's about a claim, and not that of the claim's other driver.
func IsAboutClaim(message, namespace, name string) bool {
	return strings.Contains(message, beforeClaim+namespace+"/"+name)
}

// Split divides the message of a condition or a status into its cause and its fix, which may be empty.
func Split(message string) (cause, fix string) {
	cause, fix, _ = cutFix(message)
	return cause, fix
}

func cutFix(message string) (cause, fix string, found bool) {
	if at := strings.Index(mask(message), beforeFix); at >= 0 {
		return message[:at], message[at+len(beforeFix):], true
	}
	return message, "", false
}

// mask blanks what a message quotes, and keeps its length. Such text can be a tenant's, and must not pass for the
// driver's words.
func mask(message string) string {
	return quoted().ReplaceAllStringFunc(message, func(text string) string { return strings.Repeat("_", len(text)) })
}

// Kubelet, the runtime and the agent each put their context before the cause.
var (
	claimContext     = pattern(`^.*?prepare claim \S+( \(uid \S+\))?: `)
	kubeletContext   = pattern(`^.*prepare dynamic resources: `)
	containerContext = pattern(`^.*?cannot start until its pod has its devices: `)
	podContext       = pattern(`^(.*?[:=] )?pod \S+/\S+: `)
	deviceContext    = pattern(`^.*?device \S+ \(claim \S+, request \S+\): `)
	// details are generated names, and the agent's next step.
	details = pattern(`^(request _+: )?((set up |attach )?device \S+: )*| \(uid \S+\)|` +
		`-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|; \S+ is \w+, next step: .*`)
	failedStep = pattern(`^(add|bring|create|enforce|make|move|read|record|set) \w+[^\w,]`)
)

// shorten removes what a reader of the diagnosis knows already. A context that it misses only makes the cause longer.
func shorten(message string) string {
	for _, context := range []func() *regexp.Regexp{
		reasonMark, claimContext, kubeletContext, containerContext, podContext, deviceContext, details,
	} {
		for _, at := range slices.Backward(context().FindAllStringIndex(mask(message), -1)) {
			message = message[:at[0]] + message[at[1]:]
		}
	}
	// The agent names a failed step without a subject, as in "read the policies: ...".
	if failedStep().MatchString(message) {
		return "cannot " + message
	}
	return message
}
