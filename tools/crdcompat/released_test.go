// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package crdcompat

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// Apart from the intended breaks, each release and the working tree are compatible with the previous release.
func TestReleases(t *testing.T) {
	require.NoError(t, Check("../../api/released", "../../api/crds", "../../api/released/deliberate.yaml"))
}

func TestCheck(t *testing.T) {
	const fix = "; undo the change, or list it with a reason in deliberate.yaml"
	dir := t.TempDir()
	released := filepath.Join(dir, "released")
	present := filepath.Join(dir, "present")
	deliberate := filepath.Join(dir, "deliberate.yaml")
	write := func(dir string, change func(*spec)) {
		crd := load(t)
		change(&crd.Spec)
		data, err := yaml.Marshal(crd)
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(dir, 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "things.yaml"), data, 0o644))
	}
	allow := func(text string) { require.NoError(t, os.WriteFile(deliberate, []byte(text), 0o644)) }
	check := func() error { return Check(released, present, deliberate) }
	removed := func(s *spec) { at(func(s *schema) { delete(s.Properties, "note") }, "spec")(s) }

	allow("[]")
	require.NoError(t, os.Mkdir(released, 0o755))
	require.ErrorContains(t, check(), "released contains no release")
	write(filepath.Join(released, "v0.9.0"), func(*spec) {})
	require.ErrorContains(t, check(), "present contains no CRD")
	write(present, removed)
	require.EqualError(t, check(), "the working tree breaks v0.9.0: CRD things.example.com, version v1, field spec.note: the field was removed"+fix)

	// The next release has the break, and the working tree is compared with that release.
	write(filepath.Join(released, "v0.10.0"), removed)
	require.EqualError(t, check(), "v0.10.0 breaks v0.9.0: CRD things.example.com, version v1, field spec.note: the field was removed"+fix)

	intended := "- {from: v0.9.0, crd: things.example.com, version: v1, field: spec.note, what: the field was removed, reason: nobody used it}\n"
	allow(intended)
	require.NoError(t, check())
	allow(intended + "- {from: v0.10.0, crd: things.example.com, version: v1, field: spec.note, what: the field was removed, reason: again}\n")
	require.ErrorContains(t, check(), "this entry matches no change since v0.10.0: CRD things.example.com, version v1, field spec.note: the field was removed")
	allow("- {from: v0.9.0, crd: things.example.com, version: v1, field: spec.note, what: the field was removed}\n")
	require.ErrorContains(t, check(), "this entry needs a reason: CRD things.example.com, version v1, field spec.note")
	allow("- {from: v0.9.0, since: v1}\n")
	require.ErrorContains(t, check(), `unknown field "since"`)

	require.NoError(t, os.Mkdir(filepath.Join(released, "next"), 0o755))
	allow("[]")
	require.ErrorContains(t, check(), "next is not a version: ")
}
