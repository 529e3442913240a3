// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package debian downloads and unpacks Debian packages without installing them. It runs apt with a private
// configuration, package lists and status file. The result therefore does not depend on what is installed on the
// machine, and the machine is not changed.
package debian

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Archive is a Debian release, and its backports where they are needed.
type Archive struct {
	// Release is the release's code name.
	Release string

	// Newer is the suite with a kernel and a QEMU that are new enough: the
	// release itself, or its backports.
	Newer string

	// Arch is the packages' architecture, such as amd64.
	Arch string

	dir string // holds apt's private files
}

// Open prepares apt for the release of this machine. Its files are below dir. If suites are given, the archive has
// only those, from the same mirror.
func Open(dir, arch string, only ...string) (*Archive, error) {
	dir = filepath.Join(dir, strings.Join(append([]string{arch}, only...), "_"))
	release, err := os.ReadFile("/etc/os-release")
	if err != nil {
		return nil, err
	}
	codename := osRelease(string(release), "VERSION_CODENAME")
	if id := osRelease(string(release), "ID"); id != "debian" || codename == "" {
		return nil, fmt.Errorf("this machine runs %q %q, but the lab needs Debian to download its packages", id,
			codename)
	}
	sources, err := readSources("/etc/apt")
	if err != nil {
		return nil, err
	}
	m, err := mirror(sources, codename)
	if err != nil {
		return nil, err
	}
	a := &Archive{Release: codename, Newer: codename, Arch: arch, dir: dir}
	suites := []string{codename, codename + "-updates"}
	if codename == "bookworm" { // its QEMU 7.2 has no igb
		a.Newer = codename + "-backports"
		suites = append(suites, a.Newer)
	}
	if len(only) > 0 {
		suites = only
	}
	for _, d := range []string{"lists/partial", "cache/archives/partial"} {
		if err := os.MkdirAll(filepath.Join(dir, d), 0o755); err != nil {
			return nil, err
		}
	}
	// With an empty status file, apt assumes that nothing is installed and lists every dependency.
	if err := os.WriteFile(filepath.Join(dir, "status"), nil, 0o644); err != nil {
		return nil, err
	}
	return a, os.WriteFile(filepath.Join(dir, "sources.list"), []byte(m.list(suites...)), 0o644)
}

// Update fetches the package lists.
func (a *Archive) Update(ctx context.Context) error {
	_, err := a.apt(ctx, a.dir, "apt-get", "update")
	return a.explain(err)
}

// explain names the way out if the backports are missing. Debian removes them some time after a release's regular
// support has ended.
func (a *Archive) explain(failure error) error {
	if failure == nil || a.Newer == a.Release {
		return failure
	}
	for line := range strings.Lines(failure.Error()) {
		if strings.HasPrefix(line, "E: ") && strings.Contains(line, a.Newer) && isWithdrawn.MatchString(line) {
			return fmt.Errorf("the mirror no longer serves %s, which has the lab's QEMU; use Debian 13, for example in "+
				"a container (docker run --rm -it --init --privileged -v \"$PWD:/src\" -w /src golang:1.26-trixie), "+
				"or try the driver with make kind: %w", a.Newer, failure)
		}
	}
	return failure
}

// isWithdrawn matches apt's errors about a suite that is gone, or that nobody signs again.
var isWithdrawn = regexp.MustCompile(`(does not have|no longer has) a Release file|is expired`)

// Closure returns the named packages and all their dependencies, as name=version. It prefers versions from the given
// suite.
func (a *Archive) Closure(ctx context.Context, suite string, names ...string) ([]string, error) {
	out, err := a.apt(ctx, a.dir, "apt-get", append([]string{"install", "--simulate", "--no-install-recommends",
		"--target-release=" + suite}, names...)...)
	if err != nil {
		return nil, err
	}
	return parseSimulation(out), nil
}

// parseSimulation reads lines such as "Inst zlib1g (1:1.2.13 Debian:12/stable [amd64])".
func parseSimulation(out string) []string {
	var packages []string
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		if len(f) > 2 && f[0] == "Inst" && strings.HasPrefix(f[2], "(") {
			packages = append(packages, f[1]+"="+strings.TrimPrefix(f[2], "("))
		}
	}
	return packages
}

// Parts returns the packages of which a metapackage consists, as name=version: those that it needs in one exact
// version, directly or not.
func (a *Archive) Parts(ctx context.Context, suite, meta string) ([]string, error) {
	found := []string{meta}
	for i := 0; i < len(found); i++ {
		out, err := a.apt(ctx, a.dir, "apt-cache", "show", "--no-all-versions", "--target-release="+suite, found[i])
		if err != nil {
			return nil, err
		}
		for _, match := range exactDependency.FindAllStringSubmatch(dependsField.FindString(out), -1) {
			if part := match[1] + "=" + match[2]; !slices.Contains(found, part) {
				found = append(found, part)
			}
		}
	}
	if len(found) == 1 {
		return nil, fmt.Errorf("package %s in %s has no dependencies", meta, suite)
	}
	return found[1:], nil
}

var (
	dependsField    = regexp.MustCompile(`(?m)^Depends: .*`)
	exactDependency = regexp.MustCompile(`(\S+) \(= ([^)]+)\)`)
)

// Fetch downloads packages, named with their versions, to a directory.
func (a *Archive) Fetch(ctx context.Context, dir string, packages ...string) error {
	_, err := a.apt(ctx, dir, "apt-get", append([]string{"download"}, packages...)...)
	return err
}

func (a *Archive) apt(ctx context.Context, dir, program string, args ...string) (string, error) {
	options := []string{"-q", "-y"}
	if program == "apt-cache" {
		options = []string{"-q"}
	}
	for _, o := range []string{
		"Dir::Etc::SourceList=" + filepath.Join(a.dir, "sources.list"),
		"Dir::Etc::SourceParts=/dev/null",
		"Dir::Etc::Preferences=/dev/null",
		"Dir::Etc::PreferencesParts=/dev/null",
		"Dir::State::Lists=" + filepath.Join(a.dir, "lists"),
		"Dir::State::Status=" + filepath.Join(a.dir, "status"),
		"Dir::Cache=" + filepath.Join(a.dir, "cache"),
		"APT::Architecture=" + a.Arch,
		"APT::Architectures=" + a.Arch,
		"APT::Sandbox::User=root", // the _apt user cannot access the cache
		"APT::Update::Error-Mode=any",
		"Acquire::Languages=none",
		"Acquire::Retries=3",
	} {
		options = append(options, "-o", o)
	}
	cmd := exec.CommandContext(ctx, program, append(options, args...)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "LC_ALL=C", "DEBIAN_FRONTEND=noninteractive")
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		text := strings.TrimSpace(stderr.String() + stdout.String())
		return "", fmt.Errorf("%s %s: %w\n%s", program, args[0], err, text[:min(len(text), 4000)])
	}
	return stdout.String(), nil
}

// Unpack extracts the packages in a directory and then deletes them. In the resulting root file system, /bin, /sbin,
// /lib and /lib64 are symbolic links into /usr.
func Unpack(ctx context.Context, dir, root string) error {
	for _, d := range []string{"bin", "sbin", "lib", "lib64"} {
		if err := os.MkdirAll(filepath.Join(root, "usr", d), 0o755); err != nil {
			return err
		}
		if err := os.Symlink("usr/"+d, filepath.Join(root, d)); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
	}
	debs, err := filepath.Glob(filepath.Join(dir, "*.deb"))
	if err != nil {
		return err
	}
	if len(debs) == 0 {
		return fmt.Errorf("no packages in %s", dir)
	}
	for _, deb := range debs {
		// dpkg-deb's own extraction would replace the links by directories.
		unpack := exec.CommandContext(ctx, "dpkg-deb", "--fsys-tarfile", deb)
		tar := exec.CommandContext(ctx, "tar", "--extract", "--keep-directory-symlink", "--directory", root)
		var ofUnpack, ofTar bytes.Buffer
		unpack.Stderr, tar.Stderr = &ofUnpack, &ofTar
		tar.Stdin, err = unpack.StdoutPipe()
		if err != nil {
			return err
		}
		err := errors.Join(unpack.Start(), tar.Run(), unpack.Wait())
		if err != nil {
			return fmt.Errorf("unpacking %s: %w\n%s%s", filepath.Base(deb), err, &ofUnpack, &ofTar)
		}
		if err := os.Remove(deb); err != nil {
			return err
		}
	}
	return nil
}

func osRelease(text, key string) string {
	for line := range strings.Lines(text) {
		if v, ok := strings.CutPrefix(strings.TrimSpace(line), key+"="); ok {
			return strings.Trim(v, `"`)
		}
	}
	return ""
}
