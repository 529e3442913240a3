// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cilium

import (
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/install/helm"
)

// ChartDir is the directory of the chart in Cilium's source.
const ChartDir = "install/kubernetes/cilium"

// additions are the files that Cilium's chart gets. They connect it with the driver's chart.
//
//go:embed all:chart
var additions embed.FS

// chartEdits make the templates of Cilium's chart in dir call the additions. With the driver off, no edit adds output.
func chartEdits(dir string) []edit {
	part := func(name string, indent int) string {
		return fmt.Sprintf(`%s{{- with include "network-driver.inside" (list . %q) }}{{ nindent %d . }}{{ end }}`,
			strings.Repeat(" ", indent), name, indent)
	}
	const capabilities = "            {{- with %s }}"
	const own = ".Values.securityContext.capabilities.ciliumAgent"
	const label = `{{- printf "%%s-%%s" .Chart.Name .Chart.%s | replace "+" "_" | trunc 63 | trimSuffix "-" }}`
	templates := dir + "/templates/"
	agent := templates + "cilium-agent/daemonset.yaml"
	pullSecrets := replaceLine("      {{- with .Values.imagePullSecrets }}",
		`      {{- with include "network-driver.inside.pullSecrets" . | fromYamlArray }}`)
	return []edit{
		{agent, pullSecrets},
		{templates + "cilium-operator/deployment.yaml", pullSecrets},
		{templates + "cilium-preflight/daemonset.yaml", pullSecrets},
		{templates + "cilium-preflight/deployment.yaml", pullSecrets},
		{dir + "/Chart.yaml", appendText("dependencies:\n  - {name: " + helm.Name +
			`, version: ">=0.0.0-0", alias: networkDriver, condition: networkDriver.enabled}` + "\n")},
		{dir + "/values.yaml", appendText("# -- The values of the network driver's chart, which is in charts/.\n" +
			"networkDriver:\n  enabled: false\n")},
		// A pushed chart has the driver's version in its own.
		{templates + "_helpers.tpl", replaceLine(fmt.Sprintf(label, "Version"), fmt.Sprintf(label, "AppVersion"))},
		{templates + "NOTES.txt", appendText(`{{- include "network-driver.inside.notes" . }}` + "\n")},
		{templates + "cilium-configmap.yaml", insertBefore("{{- if .Values.extraConfig }}", part("config", 2))},
		{templates + "cilium-operator/deployment.yaml",
			insertBefore("        {{- if .Values.operator.rollOutPods }}", part("operatorAnnotations", 8))},
		{agent, insertBefore("        {{- if .Values.rollOutCiliumPods }}", part("annotations", 8))},
		{agent, insertAfter("      hostNetwork: true", part("podSpec", 6))},
		{agent, insertBefore("      {{- if .Values.extraInitContainers }}", part("initContainers", 6))},
		{agent, insertAfter(`      {{- include "cilium-agent.volumes.extra" . | nindent 6 }}`, part("volumes", 6))},
		{agent, insertAfter(`        {{- include "cilium-agent.volumeMounts.extra" . | nindent 8 }}`, part("mounts", 8))},
		{agent, replaceLine(fmt.Sprintf(capabilities, own), fmt.Sprintf(capabilities,
			`include "network-driver.inside" (list . "capabilities") | fromYamlArray | default `+own))},
	}
}

// PrepareChart copies the chart of the source to dir, and adds the driver to that copy.
func (s Source) PrepareChart(dir string) error {
	if err := copyTree(filepath.Join(s.Dir, ChartDir), dir); err != nil {
		return fmt.Errorf("copy Cilium's chart: %w", err)
	}
	if err := apply(dir, chartEdits(".")); err != nil {
		return err
	}
	return addSubchart(dir)
}

// addSubchart writes the driver's chart and the additions into Cilium's chart in dir.
func addSubchart(dir string) error {
	subchart, platforms := filepath.Join(dir, "charts", helm.Name), filepath.Join(dir, "platforms")
	added := files{}
	err := errors.Join(
		eachFile(additions, "chart", func(name string, data []byte) error {
			added[filepath.Join(dir, name)] = string(data)
			return nil
		}),
		eachFile(helm.Chart, helm.Name, func(name string, data []byte) (err error) {
			switch parent, base := path.Split(name); {
			case parent == "platforms/":
				added[filepath.Join(platforms, base)], err = platformInside(base, data)
			case name == "values.schema.json":
				added[filepath.Join(subchart, name)], err = allowEnabled(data)
			case name == "values.yaml":
				// A template cannot read values.yaml, and so finds the defaults in a second file.
				added[filepath.Join(subchart, name)] = string(data)
				added[filepath.Join(subchart, "files", "defaults.yaml")] = string(data)
			case strings.HasPrefix(name, "templates/") && !strings.HasPrefix(base, "_"):
				// Helm skips such a file. Cilium's chart renders it, with values that a subchart cannot see.
				added[filepath.Join(subchart, parent, "_"+base)] = string(data)
				added[filepath.Join(subchart, "files", "templates.txt")] += parent + "_" + base + "\n"
			default:
				added[filepath.Join(subchart, name)] = string(data)
			}
			return err
		}))
	if err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(subchart), added.write())
}

// eachFile calls do for each file below dir in lexical order, with its path from there.
func eachFile(tree fs.FS, dir string, do func(name string, data []byte) error) error {
	return fs.WalkDir(tree, dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(tree, name)
		if err == nil {
			err = do(strings.TrimPrefix(name, dir+"/"), data)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	})
}

// allowEnabled adds the subchart's condition to its schema, which refuses unknown values.
func allowEnabled(data []byte) (string, error) {
	var schema, properties map[string]json.RawMessage
	if err := errors.Join(json.Unmarshal(data, &schema), json.Unmarshal(schema["properties"], &properties)); err != nil {
		return "", err
	}
	properties["enabled"] = json.RawMessage(`{"type": "boolean"}`)
	schema["properties"], _ = json.Marshal(properties) // Both maps hold valid JSON.
	data, err := json.MarshalIndent(schema, "", "  ")
	return string(data), err
}

// platformInside moves the values of a platform's file below networkDriver, without those that Cilium decides.
func platformInside(name string, data []byte) (string, error) {
	list, err := additions.ReadFile("chart/files/network-driver/separate-values.yaml")
	if err != nil {
		return "", err
	}
	var separate []string
	values := map[string]any{}
	if err := errors.Join(yaml.Unmarshal(list, &separate), yaml.Unmarshal(data, &values)); err != nil {
		return "", err
	}
	// Cilium's operator is on its node's network, where a port that suits a pod may belong to kubelet.
	for _, value := range append(separate, "multusAnnotations.port") {
		remove(values, strings.Split(value, "."))
	}
	data, err = yaml.Marshal(map[string]map[string]any{"networkDriver": values})
	return "# The network driver's platforms/" + name + ", as far as it applies inside Cilium.\n" + string(data), err
}

// remove deletes the value at a path, and each map that becomes empty.
func remove(values map[string]any, path []string) {
	inner, _ := values[path[0]].(map[string]any)
	if len(path) > 1 && inner != nil {
		remove(inner, path[1:])
	}
	if len(path) == 1 || inner != nil && len(inner) == 0 {
		delete(values, path[0])
	}
}

// SetOrigin makes these the default images of the prepared chart in dir, which then refuses others for the driver.
// chart has the arguments with which Helm finds the chart itself. The chart's advice names them.
func SetOrigin(dir string, images Images, chart string) error {
	record, err := yaml.Marshal(images)
	if err != nil {
		return err
	}
	// Cilium's chart appends the variant to the operator's repository.
	operator := strings.Replace(images.Operator, operatorVariant+":", ":", 1)
	if err := apply(dir, []edit{
		{"values.yaml", setImage(images.Agent, "image")}, {"values.yaml", setImage(operator, "operator", "image")},
		{"values.yaml", setImage(images.Agent, "preflight", "image")},
	}); err != nil {
		return err
	}
	dir = filepath.Join(dir, "files", "network-driver")
	return files{filepath.Join(dir, "images.yaml"): string(record), filepath.Join(dir, "chart.txt"): chart}.write()
}

// setImage sets the image at a path of a values file, and keeps the file's comments.
func setImage(reference string, path ...string) change {
	return func(text string) (string, error) {
		values, err := kyaml.Parse(text)
		if err != nil {
			return "", err
		}
		colon := strings.LastIndex(reference, ":")
		for name, value := range map[string]string{
			"repository": strconv.Quote(reference[:colon]), "tag": strconv.Quote(reference[colon+1:]), "useDigest": "false",
		} {
			if err := values.PipeE(kyaml.Lookup(path...), kyaml.SetField(name, kyaml.MustParse(value))); err != nil {
				return "", err
			}
		}
		return values.String()
	}
}
