// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package panics

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// starters match the functions that call an argument on another goroutine, outside Kubernetes' handling of panics. The
// value is that argument's position.
var starters = map[*regexp.Regexp]int{
	regexp.MustCompile(`\.(Go|TryGo)$|^manager\.RunnableFunc$|^source\.(Typed)?Func(\[.*\])?$`):                        0,
	regexp.MustCompile(`^(time|context)\.AfterFunc$|^job\.(OneShot|Timer|Observer)$|\.DoChan$|Observable.*\.Observe$`): 1,
}

// exempt matches the code that never runs inside Cilium, and the two jobs that must outlast a panic.
var exempt = regexp.MustCompile(`_test\.go$|/testdata/|test/|/testutils/|/ndev/|/clusterdevices/|/multus/convert/|` +
	`/devicemap/|/pkg/httpserver/|/containerfiles/gatehook/|/pkg/crashpoint/|/pkg/embedded/embedded\.go$`)

// unguarded returns the functions that the file runs on new goroutines without Guard.
func unguarded(file *ast.File) (found []ast.Expr) {
	check := func(fn ast.Expr) {
		if call, ok := fn.(*ast.CallExpr); !ok || types.ExprString(call.Fun) != "panics.Guard" {
			found = append(found, fn)
		}
	}
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.GoStmt:
			check(n.Call.Fun)
		case *ast.CallExpr:
			for name, position := range starters {
				if len(n.Args) > position && name.MatchString(types.ExprString(n.Fun)) {
					check(n.Args[position])
				}
			}
		}
	}
	return found
}

func TestEveryGoroutineIsGuarded(t *testing.T) {
	files := token.NewFileSet()
	control, err := parser.ParseFile(files, "", `package p; func f() {
		go a(); go panics.Guard(a)(); group.Go(a); group.Go(panics.Guard(a)); time.AfterFunc(d, a) }`, 0)
	require.NoError(t, err)
	require.Len(t, unguarded(control), 3)

	var found []string
	for _, dir := range []string{"operator", "pkg"} {
		require.NoError(t, filepath.WalkDir("../../../"+dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" || exempt.MatchString(path) {
				return err
			}
			file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for _, fn := range unguarded(file) {
				found = append(found, fmt.Sprintf("%s-%d", files.Position(fn.Pos()), files.Position(fn.End()).Line))
			}
			return nil
		}))
	}
	if len(found) > 0 {
		t.Errorf("a panic here would terminate Cilium; pass the function through panics.Guard:\n%s", strings.Join(found, "\n"))
	}
}
