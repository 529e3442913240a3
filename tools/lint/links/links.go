// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package links is an analyzer for the lookups that return nil without an error if a link is missing. A pod or an
// administrator can delete a link at any time, so an unchecked result lets them crash the agent.
package links

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"strings"

	"golang.org/x/tools/go/analysis"
)

// Analyzer reports a method call on the result of such a lookup, unless a comparison with nil precedes it in the source.
// It skips tests.
var Analyzer = &analysis.Analyzer{
	Name: "links",
	Doc:  "report the use of a link that may be missing",
	Run:  run,
}

// lookup matches the methods whose first result may be nil.
var lookup = regexp.MustCompile(`/pkg/(kernel/rtlink\.Conn\)\.(ByIndex|ByName|Counters|InNamespace)|nic\.Place\)\.Find)$`)

func run(pass *analysis.Pass) (any, error) {
	variable := func(e ast.Expr) types.Object {
		switch e := e.(type) {
		case *ast.Ident:
			return pass.TypesInfo.ObjectOf(e)
		case *ast.SelectorExpr:
			return pass.TypesInfo.ObjectOf(e.Sel)
		}
		return nil
	}
	for _, file := range pass.Files {
		if strings.HasSuffix(pass.Fset.File(file.FileStart).Name(), "_test.go") {
			continue
		}
		// unchecked has the end of each variable's lookup, whose arguments may still use the former value.
		unchecked := map[types.Object]token.Pos{}
		for node := range ast.Preorder(file) {
			switch n := node.(type) {
			case *ast.FuncDecl:
				clear(unchecked)
			case *ast.AssignStmt:
				if call, ok := n.Rhs[0].(*ast.CallExpr); ok && variable(n.Lhs[0]) != nil {
					if f, ok := variable(call.Fun).(*types.Func); ok && lookup.MatchString(f.FullName()) {
						unchecked[variable(n.Lhs[0])] = n.End()
					}
				}
			case *ast.BinaryExpr:
				if pass.TypesInfo.Types[n.Y].IsNil() {
					delete(unchecked, variable(n.X))
				}
			case *ast.SelectorExpr:
				if end, found := unchecked[variable(n.X)]; found && n.Pos() > end {
					pass.Reportf(n.Pos(), "%s is nil if the link is gone: compare it with nil, or use RequireIndex or "+
						"RequireName", types.ExprString(n.X))
				}
			}
		}
	}
	return nil, nil
}
