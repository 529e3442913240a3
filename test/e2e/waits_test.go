// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// eventually waits until check returns an empty string. Any other result describes what is still missing, and appears
// in the failure message.
func (e *T) eventually(what string, check func() string) {
	e.Helper()
	deadline := time.Now().Add(patience)
	for {
		missing := check()
		if missing == "" {
			return
		}
		if time.Now().After(deadline) {
			require.FailNow(e, what+": "+missing)
		}
		select {
		case <-time.After(poll):
		case <-e.ctx.Done():
			e.Fatalf("%s: %s: %v", what, missing, e.ctx.Err())
		}
	}
}

func (e *T) waitInPod(pod, condition string) {
	e.Helper()
	e.eventually(condition, func() string {
		if out, ok := e.inPod(pod, condition); !ok {
			return "is false: " + out
		}
		return ""
	})
}

// problemIf is the result of a check of [T.eventually] that has one condition.
func problemIf(wrong bool, problem string) string {
	if wrong {
		return cmp.Or(problem, "the output is empty")
	}
	return ""
}

func containsAll(text string, words []string) bool {
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}

// waitForText waits until read returns a text that contains all the words, and returns that text.
func (e *T) waitForText(read func() string, words ...string) (text string) {
	e.Helper()
	e.eventually(fmt.Sprintf("a text with %q", words), func() string {
		text = read()
		return problemIf(!containsAll(text, words), text)
	})
	return text
}

// waitForOutput waits until a script of [T.mustShell] prints all the words. The script may fail.
func (e *T) waitForOutput(script string, words ...string) {
	e.Helper()
	e.waitForText(func() string {
		out, _ := e.Shell(e.ctx, repository, script, nil)
		return out
	}, words...)
}

// waitForOutputOf is [T.waitForOutput] for a script in a pod.
func (e *T) waitForOutputOf(pod, script string, words ...string) {
	e.Helper()
	e.waitForText(func() string {
		out, _ := e.inPod(pod, script)
		return out
	}, words...)
}

// retryShell repeats a script until it succeeds, and returns the output of all attempts. The webhook refuses a pod until
// it has seen the pod's networks.
func (e *T) retryShell(script string) (outputs string) {
	e.Helper()
	e.eventually(script, func() string {
		out, err := e.Shell(e.ctx, repository, script, nil)
		outputs += out
		return problemIf(err != nil, out)
	})
	return outputs
}
