// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package dumps is an analyzer that allows only pkg/kernel/rtlink to dump or subscribe to kernel objects such as links,
// addresses and routes. A concurrent change can interrupt a netlink dump, which must then be retried. Keeping all dumps
// in one package ensures that every dump is retried.
package dumps

import (
	"go/ast"
	"go/types"
	"regexp"
	"strings"

	"golang.org/x/tools/go/analysis"
)

// Analyzer reports dumps in product packages. Tests may dump, because they inspect the kernel independently.
var Analyzer = &analysis.Analyzer{
	Name: "dumps",
	Doc:  "report dumps of the kernel's tables outside pkg/kernel/rtlink",
	Run:  run,
}

const (
	module      = "github.com/cilium/networkdriver/"
	allowed     = module + "pkg/kernel/rtlink"
	testHelpers = module + "pkg/testutils/"
	library     = "github.com/vishvananda/netlink"
)

// product matches the import paths of the packages that make up the driver's binaries.
var product = regexp.MustCompile(`^` + regexp.QuoteMeta(module) + `(pkg|cmd|operator)/`)

// listing matches the library's functions and methods that ask for more than one object, or subscribe. LinkByName and
// LinkByAlias dump only on kernels that are too old for the driver.
var listing = regexp.MustCompile(`List|Subscribe|Diag|^(BridgeVlanTunnelShow|DevlinkGetDeviceParams|LinkGetProtinfo|SocketGet)$`)

func run(pass *analysis.Pass) (any, error) {
	path := pass.Pkg.Path()
	if !product.MatchString(path) || path == allowed || strings.HasPrefix(path, testHelpers) {
		return nil, nil
	}
	for _, file := range pass.Files {
		if strings.HasSuffix(pass.Fset.File(file.FileStart).Name(), "_test.go") {
			continue
		}
		ast.Inspect(file, func(node ast.Node) bool {
			if name, ok := node.(*ast.Ident); ok && dumping(pass.TypesInfo.Uses[name]) {
				pass.Reportf(name.Pos(),
					"%s: nothing but pkg/kernel/rtlink may dump kernel tables, because it retries interrupted dumps", name.Name)
			}
			return true
		})
	}
	return nil, nil
}

// dumping reports whether an object is the netlink dump flag, a listing function of the library, or a library function
// that sends arbitrary requests.
func dumping(object types.Object) bool {
	if object == nil || object.Pkg() == nil {
		return false
	}
	switch object := object.(type) {
	case *types.Const:
		return object.Name() == "NLM_F_DUMP"
	case *types.Func:
		switch object.Pkg().Path() {
		case library:
			return listing.MatchString(object.Name())
		case library + "/nl":
			return object.Name() == "Execute" || object.Name() == "ExecuteIter"
		}
	}
	return false
}
