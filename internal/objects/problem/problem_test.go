// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package problem

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestProblemSurvivesKubelet(t *testing.T) {
	const tenant = "reason NoAddress: network x: a" + beforeFix + "reboot" + afterPermanent
	for want, err := range map[Problem]error{
		{Reason: Failed, Cause: "it broke"}:                                  errors.New("it broke"),
		{Reason: Failed, Cause: "it is gone: no address is left; wait"}:      errors.New("it is gone: no address is left; wait"),
		{Reason: Failed, Cause: "it is down", Fix: "plug it in"}:             Errorf("it is %s", "down").Fix("plug %s in", "it"),
		{Reason: InvalidClaim, Cause: "bad", Permanent: true}:                Permanent(errors.New("bad")),
		{Reason: InterfaceNameTaken, Cause: "bad", Permanent: true}:          Permanent(InterfaceNameTaken.Wrap(errors.New("bad"))),
		{Reason: NoNetwork, Cause: "network lan: any words", Network: "lan"}: InNetwork("lan", NoNetwork.Wrap(errors.New("any words"))),
		{Reason: Failed, Cause: "field " + strconv.Quote(tenant)}:            fmt.Errorf("field %q", tenant),
	} {
		want.FromAgent = true
		event := "Failed to prepare dynamic resources: NodePrepareResources failed for ResourceClaim c: " +
			Report(fmt.Errorf("prepare claim red/c (uid 1): %w", err)).Error()
		assert.Equal(t, want, Parse(event))
	}
	require.NoError(t, Report(nil))
	require.ErrorIs(t, Report(Errorf("open: %w", fs.ErrNotExist).Fix("create it")), fs.ErrNotExist)
	require.False(t, Parse("failed to set up sandbox: unknown field "+strconv.Quote(tenant)).FromAgent)
}

func TestSplit(t *testing.T) {
	for message, want := range map[string][2]string{
		Sprintf("it broke; check the log").Fix("mind it"): {"it broke; check the log", "mind it"},

		// These are in the wording of release 0.6.0.
		"no server answered; check that one runs":       {"no server answered", "check that one runs"},
		"it is in use; one pod has it: give each a VF":  {"it is in use; one pod has it", "give each a VF"},
		`unknown field "x\"; run reboot"`:               {`unknown field "x\"; run reboot"`},
		"eth0 is down: ip link set eth0 up":             {"eth0 is down", "on the node, run: ip link set eth0 up"},
		"attach: add route: set the MTU: no such file":  {"attach: add route: set the MTU: no such file"},
		"lan: check whether it is used: user not found": {"lan: check whether it is used: user not found"},
	} {
		cause, fix := Split(message)
		assert.Equal(t, want, [2]string{cause, fix})
	}
}

func TestSeveralFixes(t *testing.T) {
	down := Sprintf("it is down").Fix("plug it in")
	require.Equal(t, Sprintf("it is down; it is slow; it is hot").Fix("plug it in; cool it"),
		Join([]string{down, "it is slow", Sprintf("it is hot").Fix("cool it")}))
	require.EqualError(t, Errorf("attach: %s", Unmark(Failed.Mark(down))).Fix("or wait"), "attach: "+down+"; or wait")
}

// A condition's message does not say which release wrote it. Its advice is independent of its words only as long as
// the wording of release 0.6.0 finds no fix in them.
func TestAgentMarksItsFixes(t *testing.T) {
	literals := 0
	check := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.Contains(path, "test") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(node ast.Node) bool {
			if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				literals++
				assert.False(t, fixStart().MatchString(literal.Value), "%s: pass the fix in %s to Fix", path, literal.Value)
			}
			return !isFixOrLog(node)
		})
		return nil
	}
	for _, dir := range []string{"../../agent", "../../kernel"} {
		require.NoError(t, filepath.WalkDir(dir, check))
	}
	require.Positive(t, literals)
}

func isFixOrLog(node ast.Node) bool {
	call, isCall := node.(*ast.CallExpr)
	if !isCall {
		return false
	}
	method, isMethod := call.Fun.(*ast.SelectorExpr)
	return isMethod && slices.Contains([]string{"Fix", "withFix", "Debug", "Info", "Warn", "Error"}, method.Sel.Name)
}
