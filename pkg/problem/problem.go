// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package problem has the reasons and the fixes that the agent and the operator report, and that the kubectl plugin
// reads. Kubelet passes on only an error's text, so they travel in a fixed form:
//
//	reason NoNetwork: network lan: CAUSE; to fix it: FIX (permanent: trying again does not help)
//
// Each part but the cause is optional. Programs decide by these parts, and never by the words of the cause.
//
// A validation error has no fix in this form, although it may suggest a value. Its fix is to correct the object, which
// only the plugin can name.
package problem

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	beforeClaim = "prepare claim "
	beforeFix   = "; to fix it: "
	// afterPermanent ends the message about a claim that has to change.
	afterPermanent = " (permanent: trying again does not help)"
)

// Error is an error that still lacks its fix.
type Error struct{ cause error }

// Errorf describes a cause as [fmt.Errorf] does.
func Errorf(format string, args ...any) Error { return Error{fmt.Errorf(format, args...)} }

// Fix returns the cause with an instruction that removes it.
func (e Error) Fix(format string, args ...any) error {
	return fmt.Errorf("%w%s%s", e.cause, separatorAfter(e.cause.Error()), fmt.Sprintf(format, args...))
}

// Message is [Error] for the text of a condition or an event.
type Message struct{ cause string }

// Sprintf describes a cause as [fmt.Sprintf] does.
func Sprintf(format string, args ...any) Message { return Message{fmt.Sprintf(format, args...)} }

// Fix returns the cause with an instruction that removes it.
func (m Message) Fix(format string, args ...any) string {
	return m.cause + separatorAfter(m.cause) + fmt.Sprintf(format, args...)
}

// separatorAfter lets a fix continue one that the cause quotes.
func separatorAfter(cause string) string {
	if _, _, found := cutFix(cause); found {
		return "; "
	}
	return beforeFix
}

// Join makes one message of several, with all causes before all fixes.
func Join(messages []string) string {
	var causes, fixes []string
	for _, message := range messages {
		cause, fix, found := cutFix(message)
		causes = append(causes, cause)
		if found && !slices.Contains(fixes, fix) {
			fixes = append(fixes, fix)
		}
	}
	if len(fixes) == 0 {
		return strings.Join(causes, "; ")
	}
	return strings.Join(causes, "; ") + beforeFix + strings.Join(fixes, "; ")
}

// InNetwork names the network that an error is about.
func InNetwork(name string, err error) error {
	return inNetwork{fmt.Errorf("network %s: %w", name, err), name}
}

// NetworkOf returns the name that [InNetwork] has given the error, or "".
func NetworkOf(err error) string {
	found, _ := errors.AsType[inNetwork](err)
	return found.name
}

type inNetwork struct {
	error
	name string
}

func (e inNetwork) Unwrap() error { return e.error }

// InClaim names the claim that the agent has not prepared, as NAMESPACE/NAME.
func InClaim(claim string, err error) error { return fmt.Errorf(beforeClaim+"%s: %w", claim, err) }

// Permanent says that trying again does not help. Unless the error has a reason, the claim is invalid.
func Permanent(err error) error {
	if reasonOf(err) == Failed {
		err = InvalidClaim.Wrap(err)
	}
	return fmt.Errorf("%w%s", err, afterPermanent)
}

// withReason is an error that knows its reason. Other packages' error types may implement it.
type withReason interface {
	error
	Reason() Reason
}

type wrapped struct {
	error
	reason Reason
}

func (w wrapped) Unwrap() error  { return w.error }
func (w wrapped) Reason() Reason { return w.reason }

// Wrap attaches the reason to an error, whose message stays the same.
func (r Reason) Wrap(err error) error { return wrapped{err, r} }

// Mark starts a message with the reason.
func (r Reason) Mark(message string) string { return "reason " + string(r) + ": " + message }

// Unmark removes the reason from a message that another one is to quote.
func Unmark(message string) string {
	if at := reasonMark().FindStringIndex(message); at != nil && at[0] == 0 {
		return message[at[1]:]
	}
	return message
}

// reasonOf returns the outermost reason of an error.
func reasonOf(err error) Reason {
	if e, ok := errors.AsType[withReason](err); ok {
		return e.Reason()
	}
	return Failed
}

// Report starts an error's message with its reason. Call it where the error leaves the agent. It returns nil for nil.
func Report(err error) error {
	if err == nil {
		return nil
	}
	reason := reasonOf(err)
	if IsRefusal(err) && !reason.IsRefusal() { // Only the reason reaches the plugin.
		reason = Refused
	}
	return fmt.Errorf("%s%w", reason.Mark(""), err)
}
