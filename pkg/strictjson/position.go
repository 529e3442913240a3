// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package strictjson

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// WithPosition adds the line and the column to a syntax error in a text. before is what the decoder has read ahead of
// that text. It returns other errors unchanged.
func WithPosition(err error, before, text string) error {
	offset := len(text)
	if syntax, isSyntax := errors.AsType[*json.SyntaxError](err); isSyntax {
		offset = min(max(int(syntax.Offset)-len(before)-1, 0), len(text))
	} else if !errors.Is(err, io.ErrUnexpectedEOF) {
		return err
	}
	lines := strings.Split(text[:offset], "\n")
	return fmt.Errorf("line %d, column %d: %w", len(lines), utf8.RuneCountInString(lines[len(lines)-1])+1, err)
}
