// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/Masterminds/semver/v3"
)

// check returns the reason why the checked-out commit cannot be released as the version.
func check(ctx context.Context, repository, version string) error {
	v, err := semver.StrictNewVersion(version)
	if err != nil || v.Metadata() != "" {
		return fmt.Errorf("VERSION=%s is not a version such as 1.2.3 or 1.2.3-rc.1", version)
	}
	dirty, err := git(ctx, repository, "status", "--porcelain")
	if err != nil {
		return err
	}
	if dirty != "" {
		return fmt.Errorf("a release is built from a commit; commit or remove these changes:\n%s", dirty)
	}
	if err := checkTags(ctx, repository, "v"+version); err != nil {
		return err
	}
	if commit, err := releasedCommit(repository, "v"+version); err == nil {
		return fmt.Errorf("version %s is already released; check out commit %s, or choose another version", version, commit)
	}
	if v.Prerelease() != "" {
		return nil // A prerelease has no section in the changelog.
	}
	return checkChangelog(repository, version)
}

// checkTags refuses a commit that is tagged as another release, and a tag that points to another commit.
func checkTags(ctx context.Context, repository, tag string) error {
	here, err := git(ctx, repository, "tag", "--points-at", "HEAD")
	if err != nil {
		return err
	}
	tags := strings.Fields(here)
	if slices.Contains(tags, tag) {
		return nil
	}
	for _, other := range tags {
		if _, err := semver.StrictNewVersion(strings.TrimPrefix(other, "v")); err == nil {
			return fmt.Errorf("this commit is tagged %s, and cannot be released as %s", other, tag)
		}
	}
	if found, err := git(ctx, repository, "tag", "--list", tag); err != nil || found != "" {
		return errors.Join(err, fmt.Errorf("the tag %s points to another commit; check out the tag, or choose another version", tag))
	}
	return nil
}

// checkChangelog refuses a release that the changelog does not describe.
func checkChangelog(repository, version string) error {
	changelog, err := os.ReadFile(filepath.Join(repository, "CHANGELOG.md"))
	if err != nil {
		return err
	}
	if heading := "## " + version; !bytes.Contains(changelog, []byte("\n"+heading+"\n")) {
		return fmt.Errorf("CHANGELOG.md has no section %q; rename the section Unreleased and commit", heading)
	}
	return nil
}

// readCommit reads the hash and the time of the checked-out commit.
func (s *source) readCommit(ctx context.Context) error {
	out, err := git(ctx, s.repository, "log", "-1", "--format=%H %ct")
	if err != nil {
		return err
	}
	revision, seconds, _ := strings.Cut(out, " ")
	at, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return fmt.Errorf("parse the time of commit %s: %w", revision, err)
	}
	s.revision = revision
	s.time = time.Unix(at, 0).UTC()
	return nil
}

func git(ctx context.Context, dir string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = dir
	out, err := cmd.Output()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		err = fmt.Errorf("%w: %s", err, bytes.TrimSpace(exit.Stderr))
	}
	if err != nil {
		return "", fmt.Errorf("git %s: %w", strings.Join(args, " "), err)
	}
	return strings.TrimRight(string(out), "\n"), nil
}
