// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package manifest

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
)

func parse(text string) ([]Object, error) { return Read([]string{"-"}, strings.NewReader(text)) }

func TestWaysToSaveObjects(t *testing.T) {
	const (
		first, second = "apiVersion: v1\nkind: A\nid: 15e3\n", "apiVersion: v1\nkind: A\nid: '0x10'\n"
		documents     = first + "---\n" + second
		one, two      = `{"apiVersion": "v1", "kind": "A", "id": "15e3"}`, `{"apiVersion": "v1", "kind": "A", "id": "0x10"}`
	)
	utf16 := func(order unicode.Endianness, text string) string {
		encoded, err := unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(text, "\n", "\r\n"))
		require.NoError(t, err)
		return encoded
	}
	for name, text := range map[string]string{
		"documents":       documents,
		"empty documents": "# comment\n---\n---\n" + first + "...\n--- # comment\n" + second + "---\n",
		"CRLF":            strings.ReplaceAll(documents, "\n", "\r\n"),
		"BOM":             "\uFEFF" + documents,
		"BOM and JSON":    "\uFEFF" + one + two,
		"UTF-16":          utf16(unicode.LittleEndian, documents),
		"UTF-16 and JSON": utf16(unicode.LittleEndian, one+"\n"+two),
		"UTF-16BE":        utf16(unicode.BigEndian, documents),
		"JSON stream":     "\t" + one + two,
		"JSON array":      "[" + one + "," + two + "]",
		"JSON documents":  one + "\n---\n" + two,
		"nested lists":    "kind: List\nitems:\n- " + one + "\n- {kind: List, items: [" + two + "]}\n- {kind: List, items: }",
		"typed list":      "{apiVersion: v1, kind: AList, items: [{id: 15e3}, {id: 0x10}]}",
		"merge key":       "- &first " + one + "\n- {id: 0x10, <<: *first}",
	} {
		objects, err := parse(text)
		require.NoError(t, err, name)
		require.Equal(t, []Object{
			{File: "standard input", Content: map[string]any{"apiVersion": "v1", "kind": "A", "id": "15e3"}},
			{File: "standard input", Content: map[string]any{"apiVersion": "v1", "kind": "A", "id": "0x10"}},
		}, objects, name)
	}
}

func TestBadInput(t *testing.T) {
	bomb := "a0: &a0 [x, x]\n"
	for i := range 40 {
		bomb += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	for text, want := range map[string]string{
		"kind: A\nkind: B\n":              `line 2: the key "kind" is repeated`,
		"a: 1\n---\nb: 1\n c: 2":          "line 4",
		"name: {{ .Values.name }}":        "render it first",
		"a: 1\n---\nb:\n\tc: 2":           "line 4: found character that cannot start any token",
		"a: 1\r\n---\r\nb:\r\n\tc: 2":     "line 4: found character that cannot start any token",
		"```yaml\na: 1\n```":              "the document at line 1: yaml: found character that cannot start any token",
		"a: 1\n---\nb: *c":                "the document at line 2: yaml: unknown anchor 'c'",
		"a: 1\n---\nline 1: b\nline 1: c": `line 4: the key "line 1" is repeated`,
		"a: &a [*a]":                      "nested too deeply",
		bomb:                              "aliases expand too far",
	} {
		objects, err := parse(text + "\n---\nkind: Next")
		require.NoError(t, err)
		require.ErrorContains(t, objects[len(objects)-2].Invalid.Err, want)
		require.Equal(t, "Next", objects[len(objects)-1].Text("kind"))
	}
}

func TestInvalidUTF8(t *testing.T) {
	for text, line := range map[string]int{
		"\xe9: 1":                                  1,
		"a: é\r\n---\r\n# caf\xe9\r\nb: 1":         3,
		"\uFEFFa: 1\nb: \xe9\n":                    2,
		"{\n\"a\": \"\xe9\"}":                      2,
		"a: 1\nb: \xc3":                            2,
		strings.Repeat("# é\n", 9999) + "\xff\n\n": 10000,
	} {
		_, err := parse(text)
		require.EqualError(t, err,
			fmt.Sprintf("standard input: line %d is not valid UTF-8; save the file as UTF-8", line))
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

func TestSizeLimit(t *testing.T) {
	_, err := Read([]string{"-"}, endless{})
	require.ErrorContains(t, err, "larger than 8 MiB")

	half := strings.Repeat(" ", MaxMiB<<19)
	file := filepath.Join(t.TempDir(), "half.yaml")
	require.NoError(t, os.WriteFile(file, []byte(half), 0o600))
	_, err = Read([]string{file, file}, nil)
	require.NoError(t, err)
	_, err = Read([]string{file, file, "-"}, io.LimitReader(endless{}, 1))
	require.ErrorContains(t, err, "larger than 8 MiB", "the limit is for all files together")
}

func TestDirectory(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a.yaml", "b/c.JSON", "README.md", ".git/d.yml"} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(`{"kind": "A"}`), 0o600))
	}
	objects, err := Read([]string{dir}, nil)
	require.NoError(t, err)
	require.Len(t, objects, 2)
	require.Equal(t, filepath.Join(dir, "b", "c.JSON"), objects[1].File)
}
