// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package headers is an analyzer for the statement that precedes the condition of an if or a switch. A reader takes
// that line for a question, and overlooks a change in it.
package headers

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/analysis"
)

// Analyzer reports such a statement, unless it declares new variables or assigns only errors.
var Analyzer = &analysis.Analyzer{
	Name: "headers",
	Doc:  "report a change of existing state in the header of an if or a switch",
	Run:  run,
}

func run(pass *analysis.Pass) (any, error) {
	for _, file := range pass.Files {
		if ast.IsGenerated(file) {
			continue
		}
		for node := range ast.Preorder(file) {
			var first ast.Stmt
			switch n := node.(type) {
			case *ast.IfStmt:
				first = n.Init
			case *ast.SwitchStmt:
				first = n.Init
			case *ast.TypeSwitchStmt:
				first = n.Init
			}
			if first != nil && changesState(pass.TypesInfo, first) {
				pass.Reportf(first.Pos(), "this statement changes existing state before a condition: give it a line of its own")
			}
		}
	}
	return nil, nil
}

func changesState(info *types.Info, statement ast.Stmt) bool {
	assignment, isAssignment := statement.(*ast.AssignStmt)
	if !isAssignment {
		return true
	}
	if assignment.Tok == token.DEFINE {
		return false
	}
	errorType := types.Universe.Lookup("error").Type()
	return slices.ContainsFunc(assignment.Lhs, func(target ast.Expr) bool {
		return types.ExprString(target) != "_" && !types.Identical(info.TypeOf(target), errorType)
	})
}
