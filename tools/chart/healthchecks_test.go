// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"os"
	"regexp"
	"strings"
	"testing"

	kstatus "github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"github.com/google/cel-go/cel"
	"github.com/stretchr/testify/require"
	lua "github.com/yuin/gopher-lua"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

// The verdicts of GitOps tools.
const healthy, waits, fails = "healthy", "waits", "fails"

// gitOpsBlocks returns the YAML blocks of the manual's pages on files and GitOps that contain the text.
func gitOpsBlocks(t testing.TB, text string) (blocks []string) {
	page, err := os.ReadFile("../../Documentation/operations/gitops.md")
	require.NoError(t, err)
	files, err := os.ReadFile("../../Documentation/configuration/networks.md")
	require.NoError(t, err)
	page = append(page, files...)
	for _, match := range regexp.MustCompile("(?s)```yaml[^\n]*\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(match[1], text) {
			blocks = append(blocks, match[1])
		}
	}
	require.NotEmpty(t, blocks, text)
	return blocks
}

// healthChecks are those of the manual.
type healthChecks struct {
	HealthCheckExprs []struct{ Kind, Failed, Current string }
	Data             map[string]string
}

func readHealthChecks(t *testing.T) (h healthChecks) {
	for _, text := range []string{"healthCheckExprs", "resource.customizations"} {
		require.NoError(t, yaml.Unmarshal([]byte(gitOpsBlocks(t, text)[0]), &h))
	}
	return h
}

// byKstatus is the verdict of Flux without a check of ours.
func byKstatus(t require.TestingT, o *unstructured.Unstructured) string {
	result, err := kstatus.Compute(o)
	require.NoError(t, err)
	return map[kstatus.Status]string{
		kstatus.CurrentStatus: healthy, kstatus.InProgressStatus: waits, kstatus.FailedStatus: fails,
	}[result.Status]
}

// byFlux compares the generations first, and then evaluates the expressions in Flux's order.
func (h healthChecks) byFlux(t require.TestingT, o *unstructured.Unstructured) string {
	observed, found, _ := unstructured.NestedInt64(o.Object, "status", "observedGeneration")
	if found && observed != o.GetGeneration() {
		return waits
	}
	holds := func(expression string) bool {
		env, err := cel.NewEnv(cel.HomogeneousAggregateLiterals())
		require.NoError(t, err)
		parsed, issues := env.Parse(expression)
		require.NoError(t, issues.Err())
		program, err := env.Program(parsed)
		require.NoError(t, err)
		result, _, err := program.Eval(o.Object)
		require.NoError(t, err)
		return result.Value().(bool)
	}
	for _, check := range h.HealthCheckExprs {
		switch {
		case check.Kind != o.GetKind():
		case holds(check.Failed):
			return fails
		case holds(check.Current):
			return healthy
		default:
			return waits
		}
	}
	return "no check"
}

// byArgoCD runs the script in Argo CD's interpreter, which lacks most of Lua's libraries.
func (h healthChecks) byArgoCD(t require.TestingT, o *unstructured.Unstructured) string {
	state := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer state.Close()
	lua.OpenBase(state)
	state.SetGlobal("obj", toLua(state, o.Object))
	require.NoError(t, state.DoString(h.Data["resource.customizations.health.cilium.io_"+o.GetKind()]))
	status := state.GetField(state.Get(-1), "status").String()
	return map[string]string{"Healthy": healthy, "Progressing": waits, "Degraded": fails}[status]
}

func toLua(state *lua.LState, value any) lua.LValue {
	table := state.NewTable()
	switch value := value.(type) {
	case string:
		return lua.LString(value)
	case int64:
		return lua.LNumber(value)
	case bool:
		return lua.LBool(value)
	case []any:
		for _, item := range value {
			table.Append(toLua(state, item))
		}
	case map[string]any:
		for key, item := range value {
			table.RawSetString(key, toLua(state, item))
		}
	}
	return table
}

func TestNetworkInGitIsShort(t *testing.T) {
	blocks := gitOpsBlocks(t, "sriov-pool")
	require.Len(t, blocks, 2)
	lines := func(i int) int { return strings.Count(blocks[i], "\n") }
	require.LessOrEqual(t, lines(0)+lines(1), 22, "the first network")
	require.LessOrEqual(t, lines(1), 9, "each further VLAN")
}

func TestStatusWaitsOnlyForAnOperator(t *testing.T) {
	for hasOperator, want := range map[bool]int{true: 2, false: 0} {
		values := enabled()
		values["operator"] = map[string]any{"enabled": hasOperator}
		require.Equal(t, want, strings.Count(string(render(t, values, Options{}).YAML()), "observedGeneration: -1"))
	}
}
