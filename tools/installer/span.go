// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"fmt"

	"k8s.io/apimachinery/pkg/util/version"
)

// minorRelease is a minor release. Its patch releases and development versions count as the same one.
type minorRelease struct{ major, minor uint }

func parseRelease(text string) (minorRelease, error) {
	v, err := version.ParseGeneric(text)
	if err != nil {
		return minorRelease{}, err
	}
	return minorRelease{v.Major(), v.Minor()}, nil
}

func (r minorRelease) isBefore(other minorRelease) bool {
	return r.major < other.major || r.major == other.major && r.minor < other.minor
}

// span is the installed release, and the one that replaces it.
type span struct{ from, to minorRelease }

// newSpan refuses to go back, which needs the steps of a rollback.
func newSpan(installed, wanted string) (span, error) {
	from, err := parseRelease(installed)
	if err != nil {
		return span{}, fmt.Errorf("read the installed version: %w", err)
	}
	to, err := parseRelease(wanted)
	if err != nil {
		return span{}, fmt.Errorf("read the chart's version: %w", err)
	}
	if to.isBefore(from) {
		return span{}, fmt.Errorf("the cluster has version %s, which is newer than %s: update this checkout, or see "+
			"Documentation/installation/upgrade.md#roll-back", installed, wanted)
	}
	return span{from, to}, nil
}

// includes reports whether the upgrade brings the changes of a release.
func (s span) includes(r minorRelease) bool { return s.from.isBefore(r) && !s.to.isBefore(r) }
