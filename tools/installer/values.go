// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// imageValues would make a release run other images than the pushed ones.
var imageValues = []string{
	"image.tag", "agent.image.repository", "agent.image.digest", "operator.image.repository", "operator.image.digest",
}

// chooseValues sets the values to pass to Helm. They replace the release's values, so whatever the user has not set
// gets the default of the new chart.
func (p *plan) chooseValues(chart *chartv2.Chart, o Options) error {
	if p.upgrade {
		p.notef("Values: the release keeps its own.")
	}
	// A release with the driver turned off has no objects, so this is its first installation too.
	if enabled, _, _ := unstructured.NestedBool(p.values, "networkDriver", "enabled"); !enabled {
		platform, err := p.platformValues(chart)
		if err != nil {
			return err
		}
		p.values = loader.MergeMaps(platform, p.values)
	}
	if o.ValuesFile != "" {
		data, err := os.ReadFile(expandHome(o.ValuesFile))
		if err != nil {
			return fmt.Errorf("VALUES: %w", err)
		}
		values, err := loader.LoadValues(bytes.NewReader(data))
		if err != nil {
			return fmt.Errorf("VALUES=%s: %w", o.ValuesFile, err)
		}
		p.values = loader.MergeMaps(p.values, values)
		p.notef("Values: adding %s.", o.ValuesFile)
	}
	p.usePushedImages(o.Registry, o.Repositories)
	p.values = loader.MergeMaps(p.values, map[string]any{"networkDriver": map[string]any{"enabled": true}})
	return nil
}

func (p *plan) platformValues(chart *chartv2.Chart) (map[string]any, error) {
	files := platformFiles(p.nodes)
	if len(files) > 1 {
		p.notef("Warning: the nodes need different values files (%s), so none is used. Pass yours as VALUES=FILE.",
			strings.Join(files, ", "))
	}
	if len(files) != 1 {
		return nil, nil
	}
	i := slices.IndexFunc(chart.Files, func(f *common.File) bool { return f.Name == files[0] })
	if i < 0 {
		return nil, fmt.Errorf("the chart %s has no file %s: install it with Helm", chart.Metadata.Version, files[0])
	}
	p.notef("Values: using the chart's %s.", files[0])
	return loader.LoadValues(bytes.NewReader(chart.Files[i].Data))
}

// usePushedImages overrides the values that choose images, because a chart works only with the images of its version.
func (p *plan) usePushedImages(registry string, repositories map[string]string) {
	get := func(name string) string {
		value, _, _ := unstructured.NestedString(p.values, strings.Split(name, ".")...)
		return value
	}
	unset := func(name string) {
		p.notef("Values: dropping %s=%s, to run the pushed images.", name, get(name))
		unstructured.RemoveNestedField(p.values, strings.Split(name, ".")...)
	}
	for _, name := range imageValues {
		if get(name) != "" && get(name) != repositories[name] {
			unset(name)
		}
	}
	if get("image.pullPolicy") == string(corev1.PullNever) {
		unset("image.pullPolicy")
	}
	if old := get("image.registry"); old != "" && old != registry {
		unset("image.registry")
	}
	p.values = loader.MergeMaps(p.values, map[string]any{"image": map[string]any{"registry": registry}})
	for name, repository := range repositories {
		component, _, _ := strings.Cut(name, ".")
		p.values = loader.MergeMaps(p.values,
			map[string]any{component: map[string]any{"image": map[string]any{"repository": repository}}})
	}
}
