// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/go/analysis"
)

func TestLayers(t *testing.T) {
	for _, test := range []struct{ pkg, allowed, refused string }{
		{"api/v2alpha1", module + "api/v2alpha1/ipspec", module + "pkg/problem"},
		{"pkg/k8s/client", module + "pkg/problem/advice", module + "pkg/kernel/rtlink"},
		{"pkg/k8s/client", "k8s.io/api/core/v1", "golang.org/x/sys/unix"},
		{"operator/pkg/networkdriver/services", module + agent + "/types", module + agent + "/pod"},
		{agent + "/claim/executor", module + agent + "/device", module + agent + "/device/netdev"},
		{agent + "/claim/executor", module + "pkg/nic", module + agent},
		{agent + "/device/pools", module + agent + "/tables", module + agent + "/pod/packet"},
		{agent + "/pod/packet", module + agent + "/device", module + agent + "/claim/ipam"},
		{agent + "/claim/ipam", module + agent + "/pod/packet", module + agent + "/node/nodeconfig"},
		{agent + "/types", module + "pkg/nic", module + agent + "/tables"},
		{agent, module + agent + "/sriov", module + "pkg/ndev"},
	} {
		reports := func(file, imported string) (n int) {
			pass := &analysis.Pass{
				Fset: token.NewFileSet(), Pkg: types.NewPackage(module+test.pkg, "p"), Report: func(analysis.Diagnostic) { n++ },
			}
			parsed, err := parser.ParseFile(pass.Fset, "/src/"+file, fmt.Sprintf("package p; import %q", imported), 0)
			require.NoError(t, err)
			pass.Files = []*ast.File{parsed}
			_, err = layerAnalyzer().Run(pass)
			require.NoError(t, err)
			return n
		}
		assert.Zero(t, reports("p.go", test.allowed), "%s imports %s", test.pkg, test.allowed)
		assert.Equal(t, 1, reports("p.go", test.refused), "%s imports %s", test.pkg, test.refused)
		assert.Zero(t, reports("p_test.go", test.refused), "a test of %s imports %s", test.pkg, test.refused)
	}
}
