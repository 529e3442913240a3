// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"slices"
	"strings"
)

// finding is one use of a refused phrase.
type finding struct {
	line    int
	phrase  string
	instead string
}

// word is a run of letters, or one element of a CamelCase identifier.
type word struct {
	text string // in lower case
	line int
	// continues is true if the word can form a phrase with the previous word, because no punctuation separates them.
	continues bool
}

// find returns the refused phrases in text, in order. A phrase can span the lines of a paragraph or a comment.
func find(text string) []finding {
	for _, name := range keptNames {
		text = strings.ReplaceAll(text, name, ".")
	}
	text = keptIdentifiers.ReplaceAllString(text, ".")
	var found []finding
	words := split(text)
	for i, w := range words {
		for _, p := range phrasesByFirstWord[w.text] {
			if startsWith(words[i:], p.words) {
				found = append(found, finding{w.line, strings.Join(p.words, " "), p.instead})
				break
			}
		}
	}
	return found
}

func startsWith(words []word, phrase []string) bool {
	return len(words) >= len(phrase) &&
		slices.EqualFunc(words[1:len(phrase)], phrase[1:], func(w word, want string) bool {
			return w.continues && w.text == want
		})
}

// split divides text into words. It splits "wholeNICsOfNode" into "whole", "nics", "of" and "node".
func split(text string) []word {
	var words []word
	line, previousEnd := 1, 0
	for i := 0; i < len(text); {
		if !isLower(text, i) && !isUpper(text, i) {
			if text[i] == '\n' {
				line++
			}
			i++
			continue
		}
		end := wordEnd(text, i)
		words = append(words, word{strings.ToLower(text[i:end]), line, joinsWords(text[previousEnd:i])})
		i, previousEnd = end, end
	}
	return words
}

// wordEnd returns the index after the word that begins at start.
func wordEnd(text string, start int) int {
	end := start
	for isUpper(text, end) {
		end++
	}
	if end-start > 1 && isLower(text, end) {
		if text[end] == 's' && !isLower(text, end+1) {
			return end + 1 // the plural of an acronym
		}
		return end - 1 // the last capital begins the next word
	}
	for isLower(text, end) {
		end++
	}
	return end
}

// joinsWords reports whether the text between two words leaves them in one phrase.
func joinsWords(gap string) bool {
	before, after, wrapped := strings.Cut(gap, "\n")
	if !wrapped {
		return gap == "" || gap == " " || gap == "-" || gap == "_"
	}
	// Only indentation and a comment marker may precede the rest of a wrapped sentence.
	return before == "" && strings.Trim(after, " \t/#") == ""
}

func isLower(text string, i int) bool { return i < len(text) && 'a' <= text[i] && text[i] <= 'z' }
func isUpper(text string, i int) bool { return i < len(text) && 'A' <= text[i] && text[i] <= 'Z' }
