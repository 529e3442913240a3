// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ReasonSandboxedRuntime is the reason of the event about a pod whose runtime could not use its devices.
const ReasonSandboxedRuntime = "SandboxedRuntime"

var errSandboxedRuntime = errors.New("the pod would not see a device that is moved into its network namespace")

// Handlers is a list of shell patterns for the names of runtime handlers. Commas or spaces separate the patterns.
type Handlers string

func (h Handlers) patterns() []string {
	return strings.FieldsFunc(string(h), func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// Validate returns an error for a malformed pattern.
func (h Handlers) Validate() error {
	for _, pattern := range h.patterns() {
		if _, err := path.Match(pattern, ""); err != nil {
			return fmt.Errorf("%q: %w", pattern, err)
		}
	}
	return nil
}

func (h Handlers) match(handler string) bool {
	return handler != "" && slices.ContainsFunc(h.patterns(), func(pattern string) bool {
		matches, _ := path.Match(pattern, handler)
		return matches
	})
}

// checkRuntime refuses the moves into a sandbox of gVisor, Kata or a similar runtime. Those runtimes read the network
// namespace once, before the NRI event. A CNI plugin runs early enough, so devices that a CNI plugin moves are allowed.
func (e *Executor) checkRuntime(moves []*move, s types.Sandbox) error {
	i := slices.IndexFunc(moves, func(m *move) bool { return !m.row.Config.AllocateOnly })
	if i < 0 || !e.deps.RefusedHandlers.match(s.Handler) {
		return nil
	}
	moves[i].err = problem.Refusal(problem.Errorf("with the runtime handler %s, %w", s.Handler, errSandboxedRuntime).
		Fix("remove the pod's runtimeClassName, or use an AllocateOnly pool"))
	err := firstError(moves)
	e.deps.Events.Warn(s, ReasonSandboxedRuntime, problem.Report(err).Error())
	return err
}
