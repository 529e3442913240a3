// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package required

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

type params struct {
	Name   string
	Count  *int
	Output io.Writer
	Notify func()
	Rules  []string
	Hook   func() `optional:"true"`
}

func TestFields(t *testing.T) {
	complete := params{Count: new(1), Output: io.Discard, Notify: func() {}, Rules: []string{}}
	require.NotPanics(t, func() { Fields(complete) })
	for name, unset := range map[string]func(*params){
		"Count":  func(p *params) { p.Count = nil },
		"Output": func(p *params) { p.Output = nil },
		"Notify": func(p *params) { p.Notify = nil },
		"Rules":  func(p *params) { p.Rules = nil },
	} {
		p := complete
		unset(&p)
		require.PanicsWithValue(t, "required.params."+name+" is not set", func() { Fields(p) })
	}
}
