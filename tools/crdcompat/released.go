// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package crdcompat

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/Masterminds/semver/v3"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"sigs.k8s.io/yaml"
)

// Deliberate is an intended incompatible change, with the reason to give in the changelog.
type Deliberate struct {
	// From is the last release before the change, such as v0.1.0.
	From   string `json:"from"`
	Break  `json:",inline"`
	Reason string `json:"reason"`
}

// Check compares the CRDs of each release in the directory released with those of the next release, and the last
// release's with those in present. The YAML file deliberate lists the intended breaks. The error names every other
// break, and every list entry that matches no break or has no reason.
func Check(released, present, deliberate string) error {
	versions, err := Baselines(released)
	if err != nil {
		return err
	}
	var intended []Deliberate
	data, err := os.ReadFile(deliberate)
	if err == nil {
		err = yaml.UnmarshalStrict(data, &intended)
	}
	if err != nil {
		return fmt.Errorf("read the list of intended breaks: %w", err)
	}
	var errs []error
	matched := make([]bool, len(intended))
	for i, version := range versions {
		next := present
		name := "the working tree"
		if i+1 < len(versions) {
			next = filepath.Join(released, versions[i+1])
			name = versions[i+1]
		}
		former, err := Load(filepath.Join(released, version))
		if err != nil {
			return err
		}
		now, err := Load(next)
		if err != nil {
			return err
		}
		for _, b := range Compare(former, now) {
			at := slices.IndexFunc(intended, func(d Deliberate) bool { return d.From == version && d.Break == b })
			if at < 0 {
				errs = append(errs, fmt.Errorf("%s breaks %s: %v; undo the change, or list it with a reason in %s",
					name, version, b, filepath.Base(deliberate)))
			} else {
				matched[at] = true
			}
		}
	}
	for i, d := range intended {
		switch {
		case !matched[i]:
			errs = append(errs, fmt.Errorf("%s: this entry matches no change since %s: %v", deliberate, d.From, d.Break))
		case d.Reason == "":
			errs = append(errs, fmt.Errorf("%s: this entry needs a reason: %v", deliberate, d.Break))
		}
	}
	return errors.Join(errs...)
}

// Baselines returns the releases in dir that later ones must stay compatible with. That promise starts after v0.1.0.
func Baselines(dir string) ([]string, error) {
	versions, err := Versions(dir)
	return slices.DeleteFunc(versions, func(version string) bool { return version == "v0.1.0" }), err
}

// Versions returns the names of the subdirectories of dir, which are versions such as v0.1.0, oldest first.
func Versions(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list the releases: %w", err)
	}
	var versions []*semver.Version
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		v, err := semver.StrictNewVersion(strings.TrimPrefix(e.Name(), "v"))
		if err != nil {
			return nil, fmt.Errorf("the name of %s is not a version: %w", filepath.Join(dir, e.Name()), err)
		}
		versions = append(versions, v)
	}
	if len(versions) == 0 {
		return nil, fmt.Errorf("%s contains no release", dir)
	}
	slices.SortFunc(versions, (*semver.Version).Compare)
	var names []string
	for _, v := range versions {
		names = append(names, "v"+v.Original())
	}
	return names, nil
}

// Load returns the CRDs in the YAML files of dir, sorted by file name.
func Load(dir string) ([]*apiextensionsv1.CustomResourceDefinition, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.yaml"))
	if err != nil {
		return nil, err
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s contains no CRD", dir)
	}
	var crds []*apiextensionsv1.CustomResourceDefinition
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		crd := &apiextensionsv1.CustomResourceDefinition{}
		if err := yaml.UnmarshalStrict(data, crd); err != nil {
			return nil, fmt.Errorf("decode the CRD in %s: %w", file, err)
		}
		crds = append(crds, crd)
	}
	return crds, nil
}
