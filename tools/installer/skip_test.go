// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const changelog = `# Changelog

- This is no step.

## Unreleased

### Upgrading

- Next.

#### To roll back

- Back.

### Added

- A feature.

## 1.0.0

### Upgrading

#### Administrators

This is no step.

- Harmless,
  on two lines.
- **Late danger.**

## 0.9.0

### Upgrading

- **Early danger.**
  - A part of it.

## 0.8.0

## 0.7.0

### Upgrading

- Old.
`

// skip returns what the user sees, and whether the user is asked.
func skip(t *testing.T, changelog, installed, wanted string) (string, bool) {
	upgrade, err := newSpan(installed, wanted)
	require.NoError(t, err)
	var out strings.Builder
	asked := false
	o := Options{Out: &out, Changelog: changelog, Confirm: func(context.Context) (bool, error) {
		asked = true
		return true, nil
	}}
	require.NoError(t, confirmSkip(t.Context(), o, upgrade))
	return out.String(), asked
}

func TestSkipShowsDangerousStepsFirst(t *testing.T) {
	out, _ := skip(t, changelog, "0.7.0-dev-g0000", "1.1.0-dev")
	require.Equal(t, `
== Steps that prevent lost data, a failed boot or lost traffic ==

0.9.0
- **Early danger.**
  - A part of it.

1.0.0: Administrators
- **Late danger.**

== Further steps ==

1.0.0: Administrators
- Harmless,
  on two lines.

Unreleased
- Next.

This upgrade skips releases, so it cannot be rolled back. It has the 4 steps above, from CHANGELOG.md. `+
		"The first 2 are dangerous to miss.\n", out)

	out, _ = skip(t, changelog, "0.8.0", "1.0.0")
	require.Contains(t, out, "Late danger")
	require.NotContains(t, out, "Next", "the chart is older than the checkout")

	out, _ = skip(t, strings.ReplaceAll(changelog, "\n", "\r\n"), "0.7.0", "1.1.0-dev")
	require.Contains(t, out, "It has the 4 steps", "Git on Windows changes the line ends")
}

func TestOnlyASkipNeedsConsent(t *testing.T) {
	for versions, want := range map[[2]string]bool{
		{"1.1.0-dev-gffff", "1.1.0-dev-g0000"}: false,
		{"0.9.1", "0.9.0"}:                     false,
		{"1.0.0", "1.1.0-dev"}:                 false,
		{"0.9.3", "1.0.0"}:                     false,
		{"1.0.0", "1.2.0"}:                     true,
		{"0.7.0", "0.9.0"}:                     true,
		{"0.8.0", "1.0.0"}:                     true,
		{"0.9.3", "1.1.0-dev"}:                 true,
	} {
		out, asked := skip(t, changelog, versions[0], versions[1])
		require.Equal(t, want, asked, versions)
		require.Equal(t, want, out != "", versions)
	}
	_, err := newSpan("0.7.0-dev", "0.6.0")
	require.ErrorContains(t, err, "is newer than 0.6.0")
}

// The chart of release 0.2.0 has the version 0.1.0.
func TestSkipWithTheRealChangelog(t *testing.T) {
	data, err := os.ReadFile("../../CHANGELOG.md")
	require.NoError(t, err)
	out, asked := skip(t, string(data), "0.1.0", "999.0.0")
	require.True(t, asked)
	dangerous, others, _ := strings.Cut(out, "== Further steps ==")
	for _, warning := range []string{"CSI volumes", "NM_UNMANAGED", "Talos patch", "revision"} {
		require.Contains(t, dangerous, warning)
	}
	require.Contains(t, others, "NET_BROADCAST")
	require.NotContains(t, out, "First remove `allowInfrastructure`", "a skip has no rollback")
}
