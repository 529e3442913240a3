// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package manifest reads Kubernetes objects from files as people save them.
//
// Objects are untyped trees. A scalar from YAML keeps its text, because YAML would read the PCI ID 15e3 as 15000.
package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	kubejson "sigs.k8s.io/json"
)

// MaxMiB limits the size of all files together.
const MaxMiB = 8

// Object is one object of the input.
type Object struct {
	// File is empty for an object that was read from a cluster.
	File string
	// Content is nil for a document that is not a mapping.
	Content map[string]any
	// Invalid is set for a document that cannot be decoded.
	Invalid *InvalidDocument
}

// InvalidDocument is a part of a file that is neither YAML nor JSON.
type InvalidDocument struct {
	Text string
	Err  error
}

// Text returns the string at a path of keys, or "".
func (o Object) Text(path ...string) string {
	var value any = o.Content
	for _, key := range path {
		mapping, _ := value.(map[string]any)
		value = mapping[key]
	}
	text, _ := value.(string)
	return text
}

// Read returns the objects in files and directories. The path "-" stands for stdin. An invalid document is no
// error, because a repository has templates and other files beside its manifests.
func Read(paths []string, stdin io.Reader) ([]Object, error) {
	r := reader{remaining: MaxMiB << 20}
	for _, path := range paths {
		var err error
		if path == "-" {
			err = r.read("standard input", stdin)
		} else {
			err = r.readPath(path)
		}
		if err != nil {
			return nil, err
		}
	}
	return r.objects, nil
}

type reader struct {
	remaining int64
	objects   []Object
}

// readPath reads a file, or the YAML and JSON files below a directory except for hidden ones.
func (r *reader) readPath(root string) error {
	if info, err := os.Stat(root); err != nil || !info.IsDir() {
		return r.readFile(root)
	}
	return fs.WalkDir(os.DirFS(root), ".", func(path string, entry fs.DirEntry, err error) error {
		hidden := path != "." && strings.HasPrefix(filepath.Base(path), ".")
		switch extension := strings.ToLower(filepath.Ext(path)); {
		case err != nil:
			return fmt.Errorf("%s: %w", root, err)
		case hidden && entry.IsDir():
			return fs.SkipDir
		case hidden, entry.IsDir(), !slices.Contains([]string{".yaml", ".yml", ".json"}, extension):
			return nil
		}
		return r.readFile(filepath.Join(root, path))
	})
}

func (r *reader) readFile(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return r.read(path, file)
}

func (r *reader) read(name string, from io.Reader) error {
	data, err := io.ReadAll(io.LimitReader(from, r.remaining+1))
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	r.remaining -= int64(len(data))
	if r.remaining < 0 {
		return fmt.Errorf("%s: the input is larger than %d MiB; leave out the unrelated objects", name, MaxMiB)
	}
	_, objects, err := Parse(name, data)
	r.objects = append(r.objects, objects...)
	return err
}

// Parse returns the objects of one file, which is a YAML or JSON stream in UTF-8, or in UTF-16 as Windows PowerShell
// writes it. It also returns the file's text in UTF-8, with a line feed for each line break.
func Parse(name string, data []byte) (text []byte, _ []Object, _ error) {
	text, _, err := transform.Bytes(transform.Chain(unicode.BOMOverride(transform.Nop), encoding.UTF8Validator), data)
	text = lineBreak.ReplaceAll(text, []byte("\n"))
	if err != nil { // The text now ends before the invalid byte.
		return nil, nil, fmt.Errorf("%s: line %d is not valid UTF-8; save the file as UTF-8", name,
			bytes.Count(text, []byte("\n"))+1)
	}
	var r reader
	r.add(name, decode(text), nil)
	return text, r.objects, nil
}

var lineBreak = regexp.MustCompile(`\r\n?`)

// add flattens lists. The API server omits the type of a list's items, so they inherit it from the list.
func (r *reader) add(file string, value any, inherited map[string]any) {
	if list, isList := value.([]any); isList {
		for _, item := range list {
			r.add(file, item, inherited)
		}
		return
	}
	if value == nil {
		return
	}
	object := Object{File: file}
	object.Invalid, _ = value.(*InvalidDocument)
	object.Content, _ = value.(map[string]any)
	if object.Content != nil && object.Text("kind") == "" {
		maps.Copy(object.Content, inherited)
	}
	items, hasItems := object.Content["items"]
	if kind, isList := strings.CutSuffix(object.Text("kind"), "List"); isList && hasItems {
		r.add(file, items, map[string]any{"apiVersion": object.Text("apiVersion"), "kind": kind})
		return
	}
	r.objects = append(r.objects, object)
}

// decode returns the documents of a stream, with an [*InvalidDocument] for each that cannot be decoded.
func decode(text []byte) []any {
	documents, err := DecodeJSON(text)
	if err != nil {
		return decodeYAML(text)
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	for i := range documents {
		var raw json.RawMessage
		_ = decoder.Decode(&raw) // DecodeJSON has read the same values.
		repeated, _ := kubejson.UnmarshalStrict(raw, new(any), kubejson.DisallowDuplicateFields)
		if len(repeated) == 0 {
			continue
		}
		err := repeated[0]
		if field, isField := err.(kubejson.FieldError); isField {
			err = fmt.Errorf("the key %.128q is repeated; remove one", field.FieldPath())
		}
		documents[i] = &InvalidDocument{string(raw), err}
	}
	return documents
}

// DecodeJSON returns the values of a JSON stream. Numbers keep their text.
func DecodeJSON(data []byte) ([]any, error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	var values []any
	for {
		var value any
		switch err := decoder.Decode(&value); {
		case errors.Is(err, io.EOF):
			return values, nil
		case err != nil:
			return nil, err
		}
		values = append(values, value)
	}
}
