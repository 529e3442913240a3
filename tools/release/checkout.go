// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/cilium/networkdriver/tools/crdcompat"
)

// checkOut replaces dir with a checkout of a release, by default the last one. It returns that release's version.
func checkOut(ctx context.Context, repository, wanted, dir string) (string, error) {
	versions, err := crdcompat.Versions(filepath.Join(repository, "api", "released"))
	if err != nil {
		return "", err
	}
	version := versions[len(versions)-1]
	if wanted != "" {
		version = "v" + wanted
	}
	commit, err := releasedCommit(repository, version)
	if err != nil {
		return "", err
	}
	if _, err := git(ctx, repository, "cat-file", "-e", commit+"^{commit}"); err != nil {
		return "", fmt.Errorf("this clone lacks commit %s of release %s; run git fetch --unshallow: %w", commit, version, err)
	}
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	repository, err = filepath.Abs(repository)
	if err != nil {
		return "", err
	}
	if _, err := git(ctx, ".", "clone", "--quiet", "--shared", "--no-checkout", repository, dir); err != nil {
		return "", err
	}
	_, err = git(ctx, dir, "checkout", "--quiet", "--detach", commit)
	return version, err
}

// releasedCommit returns the commit that api/released records for a version such as v1.2.3. A clone may have no tags.
func releasedCommit(repository, version string) (string, error) {
	data, err := os.ReadFile(filepath.Join(repository, "api", "released", version, "commit"))
	if err != nil {
		return "", fmt.Errorf("read the commit of release %s: %w", version, err)
	}
	return strings.TrimSpace(string(data)), nil
}
