// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package goapi

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

var qualifiedName = regexp.MustCompile(`\b(?:` + stubPrefix + `)?(\w+?)__(\w+)`)

// Incompatible returns the changes between two descriptions that can break a program written against the first.
func Incompatible(released, current string) ([]string, error) {
	return compare(released, current, func(change apidiff.Change) bool { return !change.Compatible })
}

// DeprecatedAdditions returns the names, fields and methods that the API has gained since a released description, and
// that a program can reach only through a deprecated package.
func (a API) DeprecatedAdditions(released string) ([]string, error) {
	return compare(released, a.Description, func(change apidiff.Change) bool {
		path, isAddition := strings.CutSuffix(change.Message, ": added")
		name := qualifiedName.FindString(path)
		member := strings.TrimPrefix(path[strings.LastIndex(path, ".")+1:], "Promoted_")
		return change.Compatible && isAddition && !strings.HasPrefix(name, stubPrefix) &&
			!a.supported[name] && !a.promoted[name+"."+member]
	})
}

// compare returns those changes between two descriptions that matter.
func compare(released, current string, matters func(apidiff.Change) bool) ([]string, error) {
	// apidiff pairs exported types by name. With every stub on both sides, it never takes one stub for a renamed other.
	for line := range strings.Lines(released) {
		name := strings.TrimPrefix(line, "type ")
		if strings.HasPrefix(line, "type "+stubPrefix) {
			name = name[:strings.IndexAny(name, " [")]
			if !strings.Contains(current, "type "+name+" ") && !strings.Contains(current, "type "+name+"[") {
				current += line
			}
		}
	}
	before, err := typeCheck(released)
	if err != nil {
		return nil, fmt.Errorf("read the description of the released API: %w", err)
	}
	after, err := typeCheck(current)
	if err != nil {
		return nil, fmt.Errorf("read the description of the current API: %w", err)
	}
	var changes []string
	for _, change := range apidiff.Changes(before, after).Changes {
		if matters(change) {
			changes = append(changes, qualifiedName.ReplaceAllStringFunc(change.Message, sourceName))
		}
	}
	slices.Sort(changes)
	return changes, nil
}

// sourceName turns Pkg_nic__State into pkg/nic.State.
func sourceName(name string) string {
	parts := qualifiedName.FindStringSubmatch(name)
	return strings.ReplaceAll(strings.ToLower(parts[1]), "_", "/") + "." + parts[2]
}

func typeCheck(description string) (*types.Package, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "api", description, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, declaration := range file.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok {
			function.Body = &ast.BlockStmt{} // Go requires a body for generic functions.
		}
	}
	return (&types.Config{IgnoreFuncBodies: true}).Check("api", files, []*ast.File{file}, nil)
}
