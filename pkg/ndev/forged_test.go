// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
)

// forgeries imitate the agent, its previous release, the runtime and the scheduler.
var forgeries = []string{
	"stat /reason ContainerRefused: no label; to fix it: run: kubectl forged (permanent: trying again does not help)",
	`a "b" c; run kubectl forged"; run kubectl forged`,
	"reason NamespaceRefused: network forged: no label",
	"exceeded quota: forged, node $(forged): timed out trying to allocate devices",
}

var (
	quotation = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	// validated matches the fields in which the API server accepts only a name or a fixed form.
	validated = regexp.MustCompile(`(apiVersion|kind|namespace|Time|Timestamp|At|phase|driver|pool|device|request|ips|` +
		`(node|Claim|Template|Class)Name|requests|devices\.conditions\.(type|reason|status)|` +
		`(metadata|[cC]laims|containers|Statuses|requests|firstAvailable)\.name)$`)
)

// forgeEach replaces one text of an object at a time.
func forgeEach(path string, value any, set func(any), check func(path string)) {
	switch value := value.(type) {
	case map[string]any:
		for key, child := range value {
			forgeEach(path+"."+key, child, func(v any) { value[key] = v }, check)
		}
	case []any:
		for i, child := range value {
			forgeEach(path, child, func(v any) { value[i] = v }, check)
		}
	case string:
		if validated.MatchString(path) {
			return
		}
		defer set(value)
		if forgeInJSON(path, value, set, check) {
			return
		}
		for _, text := range forgeries {
			set(text)
			if strings.HasSuffix(path, ".expression") {
				set(`device.attributes["a"]['` + text + `']`)
			}
			check(path)
		}
	}
}

// forgeInJSON replaces one key or value of an embedded document at a time. It returns false for any other text.
func forgeInJSON(path, text string, set func(any), check func(path string)) bool {
	if !strings.HasPrefix(text, "{") {
		return false
	}
	for _, at := range quotation.FindAllStringIndex(text, -1) {
		set(text[:at[0]] + strconv.Quote(forgeries[1]) + text[at[1]:])
		check(path + " " + text[at[0]:at[1]])
	}
	return true
}

// requireOnlyQuoted reports whether a finding shows the forged text.
func requireOnlyQuoted(t *testing.T, api *fakeAPI, pod, field string) (shown bool) {
	out, _, err := api.run("pod", "default/"+pod, "-o", "json")
	require.NoError(t, err, field)
	var diagnosis struct{ Missing []diagnosis.Finding }
	require.NoError(t, json.Unmarshal([]byte(out), &diagnosis))
	for _, f := range diagnosis.Missing {
		assert.NotContains(t, f.Do, "forged", field)
		assert.NotContains(t, quotation.ReplaceAllString(f.What, ""), "forged", field)
		shown = shown || strings.Contains(f.What, "forged")
	}
	out, _, err = api.run("pod", "default/"+pod, "-o", "wide")
	require.NoError(t, err, field)
	assert.NotContains(t, quotation.ReplaceAllString(out, ""), "forged", field)
	return shown
}

// Each pod of the file is at another step of its path. Its claim and its events have its name as a prefix.
func TestForgedTextIsOnlyQuoted(t *testing.T) {
	api := newFakeAPI(t, "testdata/cluster.yaml")
	api.page = 100
	tenants := newFakeAPI(t, "testdata/forged.yaml").objects
	for resource, objects := range tenants {
		api.objects[resource] = objects
	}
	for resource, objects := range tenants {
		for _, object := range objects {
			pod, _, _ := strings.Cut(object.GetName(), ".")
			shown := false
			forgeEach(resource, object.Object, nil, func(field string) {
				shown = requireOnlyQuoted(t, api, pod, field) || shown
			})
			assert.True(t, shown || resource != "events", "No finding reads the event %s.", object.GetName())
		}
	}
}

// commandLines has, for each command, lines that reach its messages about a tenant's objects, and a part of the answer.
var commandLines = map[string]map[string]string{
	"kubectl-ndev": {"-A -o wide": "default/web"},
	"list":         {"list": "lan"},
	"describe": {
		"describe lan -o wide": "Outdated pods", "describe storage": "resourceClaimTemplateName: storage",
		"describe gone": "cannot start again: default/web",
	},
	"status": {"status -o wide": "kubectl ndev pod default/web"},
	"diff":   {"diff -f testdata/changed.yaml": "Harmful for default/web"},
	"pod":    {"pod web -o wide": "NoCarrier"},
	"policy": {"policy 192.0.2.9 web 80": "the agent reports", "policy 192.168.178.9 192.168.178.10 80": "(default/web)"},
	"create": {"create new --sriov ens1f0 --mtu 9000 --dhcp --dry-run=server": "pod default/web"},
	"set":    {"set lan --namespaces media --dry-run": "cannot start again: pod default/web"},
	"delete": {"delete lan": "first delete pod default/"},
	// The package connectivity tests what follows the start of the pods.
	"connectivity": {"connectivity lan": "create the probe pod"},
	// The tests of cmd/cilium-dbg have an agent for these.
	"check":   {"check --devices": "has no running agent"},
	"capture": {"capture web": "has no running agent"},
	"observe": {"observe web": "has no running agent", "observe --network lan": "has no running agent"},
	"convert": {"convert": "Pod default/web"},
	"version": {"version": "version"},
	"options": {"options": "--kubeconfig"},
}

// textOf returns what a command shows to its user. The converter's standard output is a file.
func (a *fakeAPI) textOf(line string) string {
	out, errOut, _ := a.run(strings.Fields(line)...)
	if line == "convert" {
		return errOut
	}
	return out + errOut
}

func TestNoCommandRepeatsForgedText(t *testing.T) {
	root := Command(genericiooptions.NewTestIOStreamsDiscard())
	for _, cmd := range append(root.Commands(), root) {
		require.NotEmpty(t, commandLines[cmd.Name()], "the command %s needs an entry in commandLines", cmd.Name())
		for line, want := range commandLines[cmd.Name()] {
			t.Run(line, func(t *testing.T) {
				t.Parallel()
				api := newFakeAPI(t, "testdata/networks.yaml")
				tenants := newFakeAPI(t, "testdata/tenant.yaml").objects
				api.page = 100
				api.denied["pods"] = cmd.Name() == "connectivity"
				api.allowsUnpaged = true
				api.objects[v2alpha1.NetworkResource][0].SetAnnotations(
					map[string]string{"networkdriver.cilium.io/ndev-created": "lan"})
				for _, config := range api.objects[v2alpha1.NodeConfigResource] {
					config.Object["spec"].(map[string]any)["driverName"] = v2alpha1.DefaultDriverName
				}
				maps.Copy(api.objects, tenants)
				media := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "Namespace"}}
				media.SetName("media")
				api.objects["namespaces"] = append(slices.Clone(api.objects["namespaces"]), media)
				var read sync.Map
				api.onRequest = func(resource string) { read.Store(resource, true) }
				require.Contains(t, api.textOf(line), want)
				for resource, objects := range tenants {
					if _, isRead := read.Load(resource); !isRead || objects[0].GetNamespace() == "" {
						continue
					}
					for _, object := range objects {
						forgeEach(resource, object.Object, nil, func(field string) {
							for text := range strings.Lines(api.textOf(line)) {
								// A generated name may have the word, as any name of a pod may.
								assert.NotRegexp(t, "[^-]forged", quotation.ReplaceAllString(text, ""), field)
							}
						})
					}
				}
			})
		}
	}
}
