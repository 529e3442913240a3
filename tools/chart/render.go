// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package chart renders the project's Helm chart with Helm's own library, as `helm install` would.
package chart

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/loader/archive"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
	releaseutil "helm.sh/helm/v4/pkg/release/v1/util"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/install/helm"
)

// Options describe the release to render. The zero value is a new release with the documented defaults.
type Options struct {
	// Release is the release's name, network-driver by default.
	Release string
	// Namespace is kube-system by default.
	Namespace string
	// Kubernetes is the cluster's version, v1.34.0 by default.
	Kubernetes string
	// Version replaces the chart's version.
	Version string
	// Upgrade is true if the release already exists.
	Upgrade bool
	// Cluster is where templates look up objects. If it is nil, lookups find nothing, as with helm template.
	Cluster *rest.Config
	// APIVersions are further versions and kinds that the cluster serves, as for helm template --api-versions.
	APIVersions []string
}

// Rendered is the output of the chart.
type Rendered struct {
	// Manifests has a YAML document for each object, in the order in which Helm installs them.
	Manifests []string
	// Notes is the text that Helm prints after an installation.
	Notes string
}

// YAML returns the documents as one stream.
func (r *Rendered) YAML() []byte {
	var b strings.Builder
	for _, m := range r.Manifests {
		b.WriteString("---\n" + strings.TrimPrefix(strings.TrimSpace(m), "---\n") + "\n")
	}
	return []byte(b.String())
}

// Load returns the chart.
func Load() (*chartv2.Chart, error) {
	var files []*archive.BufferedFile
	err := fs.WalkDir(helm.Chart, helm.Name, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(helm.Chart, name)
		if err != nil {
			return err
		}
		files = append(files, &archive.BufferedFile{Name: strings.TrimPrefix(name, helm.Name+"/"), Data: data})
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("load chart: %w", err)
	}
	return loader.LoadFiles(files)
}

// Render renders the chart with values over its defaults, and checks them against the schema first.
func Render(values map[string]any, opts Options) (*Rendered, error) {
	c, err := Load()
	if err != nil {
		return nil, err
	}
	return renderChart(c, values, opts)
}

func renderChart(c *chartv2.Chart, values map[string]any, opts Options) (*Rendered, error) {
	if err := chartutil.ProcessDependencies(c, values); err != nil {
		return nil, err
	}
	c.Metadata.Version = cmp.Or(opts.Version, c.Metadata.Version)
	caps := common.DefaultCapabilities.Copy()
	version, err := common.ParseKubeVersion(cmp.Or(opts.Kubernetes, "v1.34.0"))
	if err != nil {
		return nil, err
	}
	caps.KubeVersion = *version
	caps.APIVersions = slices.Concat(caps.APIVersions, opts.APIVersions)
	if !chartutil.IsCompatibleRange(c.Metadata.KubeVersion, version.String()) {
		return nil, fmt.Errorf("chart requires kubeVersion: %s which is incompatible with Kubernetes %s", c.Metadata.KubeVersion, version)
	}
	top, err := util.ToRenderValues(c, values, common.ReleaseOptions{
		Name: cmp.Or(opts.Release, "network-driver"), Namespace: cmp.Or(opts.Namespace, "kube-system"),
		IsInstall: !opts.Upgrade, IsUpgrade: opts.Upgrade, Revision: 1,
	}, caps)
	if err != nil {
		return nil, err
	}
	renderer := engine.Engine{}
	if opts.Cluster != nil {
		renderer = engine.New(opts.Cluster)
	}
	files, err := renderer.Render(c, top)
	if err != nil {
		return nil, err
	}
	rendered := &Rendered{}
	notes := path.Join(c.Name(), "templates/NOTES.txt")
	rendered.Notes = strings.TrimSpace(files[notes])
	maps.DeleteFunc(files, func(name, _ string) bool { return path.Base(name) == "NOTES.txt" }) // also of subcharts
	hooks, manifests, err := releaseutil.SortManifests(files, caps.APIVersions, releaseutil.InstallOrder)
	if err != nil {
		return nil, err
	}
	for _, hook := range hooks { // The chart's hooks run before an installation or an upgrade.
		rendered.Manifests = append(rendered.Manifests, hook.Manifest)
	}
	for _, m := range manifests {
		rendered.Manifests = append(rendered.Manifests, m.Content)
	}
	return rendered, nil
}
