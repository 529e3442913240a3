// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/multus/manifest"
	"github.com/cilium/networkdriver/pkg/problem/advice"
	"github.com/cilium/networkdriver/pkg/strictjson"
)

// source collects what the report says about one object of the input.
type source struct {
	name  string
	notes []string
	// changes are the notes that concern what the object's pods get.
	changes []string
	// isIncomplete is true if the object is converted without something that its pods' traffic depends on.
	isIncomplete bool
	// isAccelerator is true for a resource that needs no network, so that the device plugin can keep serving it.
	isAccelerator bool
	// advice applies to every object of this sort, so the report has it once.
	advice []string
	// failure is the first reason why the object cannot be converted.
	failure string
	opened  []*fields
}

// notef reports a change that pods can notice.
func (s *source) notef(format string, args ...any) {
	s.changes = append(s.changes, fmt.Sprintf(format, args...))
	s.remarkf(format, args...)
}

func (s *source) advise(sentence string) { s.advice = append(s.advice, sentence) }

// remarkf reports something that does not change what a pod gets.
func (s *source) remarkf(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

func (s *source) failf(format string, args ...any) {
	if !s.failed() { // Only the first failure is reported.
		s.failure = fmt.Sprintf(format, args...)
	}
}

func (s *source) failed() bool { return s.failure != "" }

// report returns the failure, or else the notes and a line for each field that nothing has read.
func (s *source) report() []string {
	if s.failed() {
		return []string{"not converted: " + s.failure}
	}
	for _, f := range s.opened {
		f.noteUnread()
	}
	notes := slices.Sorted(slices.Values(s.notes))
	return slices.Compact(notes)
}

// fields is a mapping in a source. It remembers the keys that were read, so that no other key is dropped silently. A
// value of the wrong type fails the source and reads as unset.
type fields struct {
	source *source
	path   string
	values map[string]any
	read   map[string]bool
	// foldCase is set inside embedded JSON, whose readers ignore the case of keys.
	foldCase bool
	// plugin is the CNI or IPAM plugin that reads the mapping, or "". The mappings in its lists inherit it.
	plugin string
}

func (s *source) open(path string, values map[string]any, foldCase bool) *fields {
	f := &fields{source: s, path: path, values: values, read: map[string]bool{}, foldCase: foldCase}
	s.opened = append(s.opened, f)
	return f
}

// pathOf returns the path of a key, or that of the mapping if key is empty.
func (f *fields) pathOf(key string) string { return strings.Trim(f.path+"."+advice.Word(key), ".") }

func (f *fields) keys() []string { return slices.Sorted(maps.Keys(f.values)) }

// changed reports that a field's meaning changes.
func (f *fields) changed(key, format string, args ...any) {
	f.source.notef("%s: changed: %s", f.pathOf(key), fmt.Sprintf(format, args...))
}

// dropped reports that a field is not converted.
func (f *fields) dropped(key, format string, args ...any) {
	f.source.notef("%s: not carried: %s", f.pathOf(key), fmt.Sprintf(format, args...))
}

// lost is like dropped, for a field without which traffic may take another path or none. The command then fails.
func (f *fields) lost(key, format string, args ...any) {
	f.source.isIncomplete = true
	f.source.notef("%s: lost: %s", f.pathOf(key), fmt.Sprintf(format, args...))
}

// drop is like dropped, but only if the field is set.
func (f *fields) drop(key, reason string) {
	if f.has(key) {
		f.dropped(key, "%s", reason)
	}
}

// ineffective reports a field that is set, and that has no effect before the conversion either.
func (f *fields) ineffective(key, reason string) {
	if f.has(key) {
		f.source.remarkf("%s: ignored: %s", f.pathOf(key), reason)
	}
}

func (f *fields) fail(key, format string, args ...any) {
	f.source.failf("%s: %s", f.pathOf(key), fmt.Sprintf(format, args...))
}

// ignore marks keys as read. Use it for keys that configure nothing.
func (f *fields) ignore(keys ...string) {
	for _, key := range keys {
		f.get(key)
	}
}

// unreadKeys returns the keys that have a value and that nothing has read.
func (f *fields) unreadKeys() []string {
	return slices.DeleteFunc(f.keys(), func(key string) bool { return f.read[key] || isEmpty(f.values[key]) })
}

func isEmpty(value any) bool {
	switch value := value.(type) {
	case map[string]any:
		return len(value) == 0
	case []any:
		return len(value) == 0
	}
	return value == nil || value == ""
}

// get returns a value, or nil if it is missing or empty.
func (f *fields) get(key string) any {
	f.read[key] = true
	value, found := f.values[key]
	if !found && f.foldCase {
		first := ""
		for spelling := range f.values {
			if strings.EqualFold(spelling, key) && (first == "" || spelling < first) {
				first = spelling
			}
		}
		if first != "" {
			f.read[first] = true
			value = f.values[first]
		}
	}
	if isEmpty(value) {
		return nil
	}
	return value
}

func (f *fields) has(key string) bool { return f.get(key) != nil }

// text returns a value that the report may repeat. Tenants write definitions, so it quotes all but a single word.
func (f *fields) text(key string) string { return advice.Word(f.rawText(key)) }

// rawText is for a value that may have spaces. Report it only with %q.
func (f *fields) rawText(key string) string { return f.scalar(key, f.get(key)) }

func (f *fields) required(key string) string {
	if !f.has(key) {
		f.fail(key, "is missing")
	}
	return f.text(key)
}

func (f *fields) scalar(key string, value any) string {
	switch value.(type) {
	case nil:
	case map[string]any, []any:
		f.fail(key, "must be a single value")
	default:
		return strings.TrimSpace(fmt.Sprint(value))
	}
	return ""
}

// list returns the items of a list. A single value counts as a list of one.
func (f *fields) list(key string) []any {
	value := f.get(key)
	if items, isList := value.([]any); isList || value == nil {
		return items
	}
	return []any{value}
}

// texts returns the distinct values of a list, sorted.
func (f *fields) texts(key string) []string {
	var texts []string
	for _, item := range f.list(key) {
		texts = append(texts, advice.Word(f.scalar(key, item)))
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

func (f *fields) optionalNumber(key string) *int32 {
	text := f.rawText(key)
	if text == "" {
		return nil
	}
	// YAML parsers disagree about whether a leading zero means octal.
	number, err := strconv.ParseUint(text, 10, 31)
	if err != nil || strconv.FormatUint(number, 10) != text {
		f.fail(key, "%.64q is not a whole decimal number without a sign or a leading zero", text)
		return nil
	}
	return new(int32(number))
}

func (f *fields) number(key string) int32 { return ptr.Deref(f.optionalNumber(key), 0) }

func (f *fields) optionalFlag(key string) *bool {
	switch text := f.rawText(key); strings.ToLower(text) {
	case "":
	case "true", "on", "yes":
		return new(true)
	case "false", "off", "no":
		return new(false)
	default:
		f.fail(key, "%.64q is not true, false, on or off", text)
	}
	return nil
}

func (f *fields) flag(key string) bool { return ptr.Deref(f.optionalFlag(key), false) }

// address returns an IP address, or the zero value if the field is unset.
func (f *fields) address(key string) netip.Addr {
	if text := f.rawText(key); text != "" {
		return f.parseAddress(key, text)
	}
	return netip.Addr{}
}

func (f *fields) parseAddress(key, text string) netip.Addr {
	address, err := netip.ParseAddr(text)
	if err != nil || address.Zone() != "" || address.Is4In6() {
		f.fail(key, "%.64q is not an IP address", text)
		return netip.Addr{}
	}
	return address
}

func (f *fields) parsePrefix(key, text string) netip.Prefix {
	prefix, err := netip.ParsePrefix(text)
	if err != nil || prefix.Addr().Is4In6() {
		f.fail(key, "%.64q is not an IP address with a prefix length", text)
		return netip.Prefix{}
	}
	return prefix
}

// child returns a nested mapping, which is empty if the field is unset.
func (f *fields) child(key string) *fields { return f.mapping(key, f.get(key), f.foldCase) }

func (f *fields) children(key string) []*fields { return f.mappings(key, f.list(key), f.foldCase) }

func (f *fields) mapping(key string, value any, foldCase bool) *fields {
	values, isMapping := value.(map[string]any)
	if !isMapping && value != nil {
		f.fail(key, "must be an object")
	}
	return f.source.open(f.pathOf(key), values, foldCase)
}

func (f *fields) mappings(key string, items []any, foldCase bool) []*fields {
	children := make([]*fields, len(items))
	for i, item := range items {
		children[i] = f.mapping(fmt.Sprintf("%s[%d]", key, i), item, foldCase)
		children[i].plugin = f.plugin
	}
	return children
}

// embedded returns the JSON object that a field has as text.
func (f *fields) embedded(key string) *fields {
	var value any
	if text := f.rawText(key); text != "" {
		value = f.parseJSON(key, "", text, "")
	}
	return f.mapping(key, value, true)
}

// parseJSON parses a field's text, around which its reader puts before and after.
func (f *fields) parseJSON(key, before, text, after string) any {
	values, err := manifest.DecodeJSON([]byte(before + text + after))
	switch {
	case err != nil:
		f.fail(key, "is not valid JSON: %v", strictjson.WithPosition(err, before, text))
	case len(values) != 1:
		f.fail(key, "must have one JSON value")
	default:
		return values[0]
	}
	return nil
}
