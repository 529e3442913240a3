// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package problem

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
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
	fromKubelet := "failed to set up sandbox: unknown field " + strconv.Quote(tenant)
	require.Equal(t, Problem{Reason: Failed, Cause: fromKubelet}, Parse(fromKubelet))
}

func TestSplit(t *testing.T) {
	for message, want := range map[string][2]string{
		Sprintf("it broke; check the log").Fix("mind it"): {"it broke; check the log", "mind it"},
		"no server answered; check that one runs":         {"no server answered; check that one runs"},
		`unknown field "x\"; to fix it: reboot"`:          {`unknown field "x\"; to fix it: reboot"`},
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

func TestRefusalSurvivesTheMessage(t *testing.T) {
	failure := Errorf("no").Fix("wait")
	for err, want := range map[error]Reason{
		failure: Failed, Refusal(failure): Refused, Refusal(NoAddress.Wrap(failure)): Refused,
		NoAddress.Wrap(failure): NoAddress, Refusal(NoNetwork.Wrap(failure)): NoNetwork,
	} {
		reason := Parse(Report(err).Error()).Reason
		require.Equal(t, want, reason)
		require.Equal(t, IsRefusal(err), reason.IsRefusal())
	}
}
