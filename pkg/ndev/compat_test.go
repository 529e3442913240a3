// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

var (
	recordRelease = flag.String("record-release", "", "add what this release accepts to the record of command lines")
	recordPlugin  = flag.String("record-plugin", "", "the kubectl-ndev of that release")
)

const (
	releasedDir  = "testdata/released/"
	recordedFile = releasedDir + "recorded.jsonl"
)

// commandLine is an entry of commands.yaml.
type commandLine struct {
	Args string
	// Cluster is the file with the objects of the API server. It defaults to cluster.yaml.
	Cluster string
	// WrongResult says what a release got wrong. It excuses a refusal, or else the loss of the fields in Lost.
	WrongResult string
	Lost        []string
}

// acceptance is what the releases did with a command line.
type acceptance struct {
	Args     string   `json:"args"`
	Releases []string `json:"releases"`
	Fields   shape    `json:"fields,omitempty"`
}

// shape has the fields of a JSON value. It merges the items of a list, and keeps objects of different kinds apart.
type shape map[string]shape

func (s shape) add(value any) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			s.add(item)
		}
	case map[string]any:
		if kind, isObject := value["kind"].(string); isObject && value["apiVersion"] != nil {
			s = s.child(kind)
		}
		for name, field := range value {
			s.child(name).add(field)
		}
	}
}

func (s shape) child(name string) shape {
	if s[name] == nil {
		s[name] = shape{}
	}
	return s[name]
}

// lostIn returns the paths of the outermost fields that another shape lacks.
func (s shape) lostIn(other shape) (paths []string) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if other[name] == nil {
			paths = append(paths, name)
			continue
		}
		for _, path := range s[name].lostIn(other[name]) {
			paths = append(paths, name+"."+path)
		}
	}
	return paths
}

// run adds the fields of the output to a shape. It runs the plugin at a path, or this package if the path is empty.
func (c commandLine) run(t *testing.T, plugin string, fields shape) (err error) {
	api := newFakeAPI(t, releasedDir+cmp.Or(c.Cluster, "cluster.yaml"))
	args := strings.Fields(c.Args)
	var out string
	if plugin == "" {
		out, _, err = api.run(args...)
	} else {
		var data []byte
		data, err = exec.Command(plugin, append(args, "--server", api.url, "--kubeconfig", os.DevNull)...).Output()
		if _, hasRun := errors.AsType[*exec.ExitError](err); !hasRun {
			require.NoError(t, err)
		}
		out = string(data)
	}
	if err == nil && strings.HasSuffix(c.Args, "--help") && !strings.Contains(out, "Usage:\n  kubectl ndev "+args[0]) {
		return errors.New("the plugin has printed the help of another command")
	}
	if err != nil || !strings.HasSuffix(c.Args, "-o json") {
		return err
	}
	var value any
	if err := json.Unmarshal([]byte(out), &value); err != nil {
		return fmt.Errorf("the output is not JSON: %w", err)
	}
	fields.add(value)
	return nil
}

// TestCompatCommands runs the command lines that a release has accepted.
func TestCompatCommands(t *testing.T) {
	data, err := os.ReadFile(releasedDir + "commands.yaml")
	require.NoError(t, err)
	var commands []commandLine
	require.NoError(t, yaml.UnmarshalStrict(data, &commands))
	recorded := readRecorded(t)
	if *recordRelease != "" {
		record(t, commands, recorded)
		return
	}
	for _, c := range commands {
		was := recorded[c.Args]
		now := shape{}
		delete(recorded, c.Args)
		if was == nil {
			continue // No release has this command line yet.
		}
		err := c.run(t, "", now)
		if c.WrongResult != "" && c.Lost == nil {
			assert.Error(t, err, "kubectl ndev %s works, so remove its wrongResult.", c.Args)
		} else if assert.NoError(t, err, "The releases %v accept: kubectl ndev %s", was.Releases, c.Args) {
			if list := was.Fields["List"]; list != nil && strings.HasPrefix(c.Args, "create ") {
				// The nodes and the operator now derive the other objects and the pools from the network.
				maps.DeleteFunc(list["items"], func(kind string, _ shape) bool { return kind != v2alpha1.NetworkKind })
				delete(list["items"][v2alpha1.NetworkKind]["spec"], "pools")
			}
			assert.Equal(t, c.Lost, was.Fields.lostIn(now), "The JSON has lost fields: kubectl ndev %s", c.Args)
			assert.Equal(t, c.Lost != nil, c.WrongResult != "", "A lost field needs a wrongResult: %s", c.Args)
		}
	}
	assert.Empty(t, slices.Sorted(maps.Keys(recorded)), "A recorded command line must stay in commands.yaml.")
}

func readRecorded(t *testing.T) map[string]*acceptance {
	data, err := os.ReadFile(recordedFile)
	require.NoError(t, err)
	recorded := map[string]*acceptance{}
	for line := range strings.Lines(string(data)) {
		a := &acceptance{Fields: shape{}}
		require.NoError(t, json.Unmarshal([]byte(line), a))
		recorded[a.Args] = a
	}
	return recorded
}

func record(t *testing.T, commands []commandLine, recorded map[string]*acceptance) {
	for _, c := range commands {
		a := cmp.Or(recorded[c.Args], &acceptance{Args: c.Args, Fields: shape{}})
		if c.run(t, *recordPlugin, a.Fields) == nil && !slices.Contains(a.Releases, *recordRelease) {
			recorded[c.Args] = a
			a.Releases = append(a.Releases, *recordRelease)
		}
	}
	var text strings.Builder
	for _, args := range slices.Sorted(maps.Keys(recorded)) {
		require.NoError(t, json.NewEncoder(&text).Encode(recorded[args]))
	}
	require.NoError(t, os.WriteFile(recordedFile, []byte(text.String()), 0o644))
}

func TestCompatNoticesLostFields(t *testing.T) {
	of := func(text string) shape {
		var value any
		require.NoError(t, yaml.Unmarshal([]byte(text), &value))
		s := shape{}
		s.add(value)
		return s
	}
	was := of("items: [{apiVersion: v1, kind: A, spec: {a: 1}}, {apiVersion: v1, kind: B, spec: {b: [{c: 1}, {d: 1}]}}]")
	now := of("items: [{apiVersion: v1, kind: A, spec: {b: 1}}, {apiVersion: v1, kind: B, spec: {a: 1, b: [{c: 2}]}}]")
	require.Equal(t, []string{"items.A.spec.a", "items.B.spec.b.d"}, was.lostIn(now))
	require.Empty(t, was.lostIn(was))
}
