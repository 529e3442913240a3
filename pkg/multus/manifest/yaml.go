// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"

	"go.yaml.in/yaml/v3"
)

const (
	// maxDepth limits the nesting, which also stops the expansion of an alias that contains itself.
	maxDepth = 200
	// maxAliasGrowth is the number of bytes that aliases may add to a file.
	maxAliasGrowth = 1 << 20
)

var (
	documentStart = regexp.MustCompile(`(?m)^---(\s|$)`)
	lineNumber    = regexp.MustCompile(`^(?:yaml: )?line ([0-9]+)`)
)

// decodeYAML returns the documents of a stream, with an [*InvalidDocument] for each that cannot be decoded.
func decodeYAML(data []byte) []any {
	e := expander{budget: maxAliasGrowth}
	documents, err := e.decode(data)
	if err == nil {
		return documents
	}
	// The parser cannot continue after an error, so it gets the documents one by one.
	e.budget = maxAliasGrowth
	start := 0
	linesBefore := 0
	for _, next := range append(documentStart.FindAllIndex(data, -1), []int{len(data)}) {
		part := data[start:next[0]]
		decoded, err := e.decode(part)
		if err != nil {
			decoded = []any{&InvalidDocument{string(part), inFile(err, linesBefore)}}
		}
		documents = append(documents, decoded...)
		start = next[0]
		linesBefore = linesBefore + bytes.Count(part, []byte("\n"))
	}
	return documents
}

// inFile makes the line number of a document's error relative to its file. Some errors of the parser have no line.
func inFile(err error, linesBefore int) error {
	match := lineNumber.FindStringSubmatch(err.Error())
	if match == nil {
		return fmt.Errorf("the document at line %d: %w", linesBefore+1, err)
	}
	number, _ := strconv.Atoi(match[1])
	return fmt.Errorf("line %d%s", linesBefore+number, err.Error()[len(match[0]):])
}

func (e *expander) decode(data []byte) ([]any, error) {
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	// A node counts as its text and one more byte, so a file without aliases costs at most twice its size.
	e.budget = max(e.budget, 0) + 2*len(data)
	var documents []any
	for {
		var node yaml.Node
		switch err := decoder.Decode(&node); {
		case errors.Is(err, io.EOF):
			return documents, nil
		case err != nil:
			return nil, err
		}
		for _, root := range node.Content {
			document, err := e.value(root, 0)
			if err != nil {
				return nil, err
			}
			documents = append(documents, document)
		}
	}
}

// expander turns YAML nodes into maps, slices and strings.
type expander struct{ budget int }

func (e *expander) value(node *yaml.Node, depth int) (any, error) {
	e.budget -= 1 + len(node.Value)
	if e.budget < 0 || depth > maxDepth {
		return nil, fmt.Errorf("line %d: the document is nested too deeply, or its aliases expand too far", node.Line)
	}
	switch {
	case node.Kind == yaml.AliasNode:
		return e.value(node.Alias, depth+1)
	case node.Kind == yaml.ScalarNode && node.ShortTag() == "!!null":
		return nil, nil
	case node.Kind == yaml.ScalarNode:
		return node.Value, nil
	}
	children := make([]any, len(node.Content))
	for i, child := range node.Content {
		var err error
		children[i], err = e.value(child, depth+1)
		if err != nil {
			return nil, err
		}
	}
	if node.Kind == yaml.SequenceNode {
		return children, nil
	}
	return mapping(node, children)
}

// mapping pairs the expanded children of a mapping node. Its own keys win over those that "<<" merges in.
func mapping(node *yaml.Node, children []any) (map[string]any, error) {
	result := map[string]any{}
	var merged []any
	for i := 0; i+1 < len(children); i += 2 {
		key, isText := children[i].(string)
		_, isRepeated := result[key]
		switch at := node.Content[i]; {
		case !isText:
			return nil, fmt.Errorf("line %d: a key must be text; if the file is a template, render it first", at.Line)
		case isRepeated:
			return nil, fmt.Errorf(`line %d: the key %.64q is repeated; remove one, or separate objects with "---"`,
				at.Line, key)
		case at.ShortTag() != "!!merge":
			result[key] = children[i+1]
		default:
			others, isList := children[i+1].([]any)
			if !isList {
				others = []any{children[i+1]}
			}
			merged = append(merged, others...)
		}
	}
	for _, other := range merged {
		values, isMapping := other.(map[string]any)
		if !isMapping {
			return nil, fmt.Errorf(`line %d: "<<" must name mappings`, node.Line)
		}
		for key, value := range values {
			if _, isSet := result[key]; !isSet {
				result[key] = value
			}
		}
	}
	return result, nil
}
