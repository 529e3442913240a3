// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ndev

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/clusterdevices"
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
	validated = regexp.MustCompile(`(apiVersion|kind|namespace|Time|Timestamp|At|phase|driver|pool|device|request|` +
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
		for _, text := range forgeries {
			if set(text); strings.HasSuffix(path, ".expression") {
				set(`device.attributes["a"]['` + text + `']`)
			}
			check(path)
		}
	}
}

// requireOnlyQuoted reports whether a finding shows the forged text.
func requireOnlyQuoted(t *testing.T, api *fakeAPI, pod, field string) (shown bool) {
	out, _, err := api.run("pod", "default/"+pod, "-o", "json")
	require.NoError(t, err, field)
	var diagnosis struct{ Missing []clusterdevices.Finding }
	require.NoError(t, json.Unmarshal([]byte(out), &diagnosis))
	for _, f := range diagnosis.Missing {
		assert.NotContains(t, f.Do, "forged", field)
		assert.NotContains(t, quotation.ReplaceAllString(f.What, ""), "forged", field)
		shown = shown || strings.Contains(f.What, "forged")
	}
	if !strings.HasPrefix(field, "resourceclaims.status") { // The details list those fields under their own labels.
		out, _, err = api.run("pod", "default/"+pod, "-o", "wide")
		require.NoError(t, err, field)
		assert.NotContains(t, quotation.ReplaceAllString(out, ""), "forged", field)
	}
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
