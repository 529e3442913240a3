// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
)

// way is how a pod asks for its device.
type way string

const (
	byLimit      way = "limit"
	byTemplate   way = "template"
	byAnnotation way = "annotation"
	byClaim      way = "claim"
)

// row changes a working pod, network and node so that one thing is wrong. In all its text, $ID is the name of the
// namespace, the node, the pool, the network, the class and the template. What belongs to another tenant has "secret"
// in its name.
type row struct {
	Name string
	// Ways are all but byClaim by default.
	Ways []way
	// Patch has a JSON merge patch for some parts in testdata/base.yaml. A null omits the object.
	Patch map[string]json.RawMessage

	// NeedsThisAgent is true if the agent of the last release would start the pod.
	NeedsThisAgent bool

	// Count is the number of devices, if it is not 1.
	Count int

	// These are the actions of [scenario.do] that start the agent, and those before the pod exists, before the
	// scheduler sees it, before kubelet sees it, and after it has started.
	Boot, Before, Admitted, Scheduled, Running []string

	// Reasons are those of the events and conditions that must then exist.
	Reasons []string
	// ReportedOnce is the reason of an event that a restarted agent must not repeat.
	ReportedOnce string
	// Cause and Fix match the first finding. Also matches the other findings, of which there are none by default. A row
	// without a cause must have no finding.
	Cause, Fix, Also string
	// Kind is that of the first finding.
	Kind diagnosis.Kind
	// IsSlowToRepeat is true if the cause is in an event of the operator, which renews one only every 30 minutes.
	IsSlowToRepeat bool
	// IsNoFault is true for a cause that "kubectl ndev status" must not list.
	IsNoFault bool
	// Repair applies the fix, after which the pod must run. $FIX is what the first group in Fix has matched.
	Repair []string
}

func readYAML(t *testing.T, path string, into any) {
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, yaml.UnmarshalStrict(data, into), path)
}

func readRows(t *testing.T) (all []row) {
	files, err := filepath.Glob("testdata/[0-9]-*.yaml")
	require.NoError(t, err)
	for _, file := range files {
		var rows []row
		readYAML(t, file, &rows)
		all = append(all, rows...)
	}
	return all
}

func TestCatalogue(t *testing.T) {
	c := startCluster(t)
	cases := 0
	for _, r := range readRows(t) {
		if r.NeedsThisAgent && *released != "" {
			continue
		}
		if r.Ways == nil {
			r.Ways = []way{byLimit, byTemplate, byAnnotation}
		}
		for _, w := range r.Ways {
			cases++
			id := fmt.Sprintf("c%03d", cases)
			t.Run(r.Name+"/"+string(w), func(t *testing.T) {
				t.Parallel()
				newScenario(t, c, id, r, w).run()
			})
		}
	}
	t.Run("a rollout on a full network", func(t *testing.T) {
		t.Parallel()
		rolloutOnFullNetwork(t, c, fmt.Sprintf("c%03d", cases+1))
	})
}

func TestEveryCauseHasAKind(t *testing.T) {
	for _, r := range readRows(t) {
		assert.Equal(t, r.Cause != "", severities[r.Kind] != "", "The row %q has the kind %q.", r.Name, r.Kind)
	}
}

// TestEveryReasonHasARow reads the reasons from the reference, where test/docs requires every reason of the programs.
func TestEveryReasonHasARow(t *testing.T) {
	var caused, exempt []string
	for _, r := range readRows(t) {
		caused = append(caused, r.Reasons...)
	}
	var exemptions []struct {
		Because string
		Reasons []string
	}
	readYAML(t, "testdata/exemptions.yaml", &exemptions)
	for _, e := range exemptions {
		require.NotEmpty(t, e.Because)
		exempt = append(exempt, e.Reasons...)
	}
	page, err := os.ReadFile("../../Documentation/reference/conditions-and-events.md")
	require.NoError(t, err)
	tables := regexp.MustCompile(`(?s)\n## Conditions\n.*`).Find(page)
	withoutMeaning := regexp.MustCompile(`(?m)^\|[^|]*\|( (\x60\w+\x60,? )+\|)?`).FindAllString(string(tables), -1)
	var documented []string
	for _, m := range regexp.MustCompile("`([a-z]*[A-Z]\\w+)`").FindAllStringSubmatch(strings.Join(withoutMeaning, ""), -1) {
		documented = append(documented, m[1])
		assert.True(t, slices.Contains(caused, m[1]) != slices.Contains(exempt, m[1]),
			"%s needs either a row in test/diagnosis/testdata, or an entry in its exemptions.yaml", m[1])
	}
	assert.Subset(t, documented, exempt, "Remove the exemption of a reason that no longer exists.")
}

// TestCompletion asks kubectl, as a shell does.
func TestCompletion(t *testing.T) {
	s := newScenario(t, startCluster(t), "lan", row{}, byLimit)
	s.run()
	current, err := s.shell("kubectl config current-context")
	require.NoError(t, err)
	for line, want := range map[string]string{
		"desc": "describe", "describe ''": "lan", "delete l": "lan", "describe x": ":4", "describe lan ''": ":4",
		"pod -n lan ''": "app", "pod lan/": "lan/app", "--node ''": "lan",
		"pod app -n la": "lan", "set lan --namespaces default,la": "default,lan", "create b --namespaces la": "lan",
		"list --context ''": strings.TrimSpace(current),
	} {
		out, err := s.shell("kubectl __complete ndev " + line + " 2>/dev/null")
		require.NoError(t, err)
		assert.Equal(t, want, strings.Fields(out)[0], line)
	}
}

// TestCreateIsReadyOnlyIfAPodCanStart adds a second network to a NIC on which the agent already serves a pod.
func TestCreateIsReadyOnlyIfAPodCanStart(t *testing.T) {
	s := newScenario(t, startCluster(t), "lan", row{Before: []string{"create ciliumNode"}, Patch: map[string]json.RawMessage{
		"parent": []byte(`{"links": 2}`), "pool": []byte(`{"filter": {"parentIfNames": ["lan0"]}}`),
	}}, byLimit)
	s.run()
	for _, step := range []struct{ action, want string }{
		{"true", "is ready on 1 of 1 nodes"},
		{"start holder", "unavailable: other pods have all devices"},
		{"on-lan ip link set port down", "lan0 has no carrier"},
	} {
		s.do(step.action)
		eventually(t, func(c *assert.CollectT) {
			out, _ := s.shell("kubectl ndev create second --macvlan lan0")
			require.Contains(c, out, step.want)
			require.Equal(c, step.action == "true", strings.Contains(out, "ready"), out)
		})
	}
}
