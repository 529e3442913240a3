// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// This file checks the direction from the pages to the code: what a page quotes in a code span must exist.

const chartDir = "install/helm/cilium-network-driver"

// foreignNames are the names that the pages quote from other software, such as Kubernetes, Linux, Helm and Cilium.
var foreignNames = strings.Fields(`
	deviceClassMappings LeaderElection
	--no-hooks --reset-then-reuse-values --set --take-ownership cni.binPath eni.enabled
	--request-timeout --reuse-values --shell-sock-path NodeResourcesFit
	DRAConsumableCapacity DRAExtendedResource ResourceHealthStatus FailedCreatePodSandBox CreateContainerError
	addSourceHints bpf.vlanBypass cleanState cni.exclusive --keep-annotations disableWait
	hostFirewall.enabled kubeProxyReplacement socketLB.hostNamespaceOnly
	encryption.enabled daemon.runPath cni.confPath --detect-gops-pid
	bnxt_re fail_over_mac lacp_rate xmit_hash_policy plugin_request_timeout ib_umad mlx5_ib spc_t
	nri_plugin_request_timeout nri_validator_reject_oci_hook_adjustment
	ib_write_bw port_rcv_data port_xmit_data port_xmit_wait rcvd_bytes send_err sent_bytes
`)

var generatedPages = []string{"Documentation/reference/api.md", "Documentation/reference/helm-values.md"}

// uncheckedPages are generated from the code, describe earlier releases, or describe the test cluster.
var uncheckedPages = append([]string{"CHANGELOG.md", "test/lab/README.md"}, generatedPages...)

// fieldTree maps the name of a field to the fields below it.
type fieldTree map[string]fieldTree

// fieldsOfType returns the JSON fields of a Go type. It skips over pointers and slices.
func fieldsOfType(typ reflect.Type) fieldTree {
	for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice {
		typ = typ.Elem()
	}
	tree := fieldTree{}
	if typ.Kind() != reflect.Struct {
		return tree
	}
	for _, field := range reflect.VisibleFields(typ) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
			tree[name] = fieldsOfType(field.Type)
		}
	}
	return tree
}

// fieldsOfValue returns the keys of decoded YAML.
func fieldsOfValue(value any) fieldTree {
	tree := fieldTree{}
	mapping, _ := value.(map[string]any)
	for name, child := range mapping {
		tree[name] = fieldsOfValue(child)
	}
	return tree
}

// contains reports whether the path exists at any depth, because pages often omit leading fields such as "spec".
func (f fieldTree) contains(path []string) bool {
	at := f
	for _, name := range path {
		at = at[name]
	}
	if at != nil {
		return true
	}
	for _, child := range f {
		if child.contains(path) {
			return true
		}
	}
	return false
}

// vocabulary is everything that a page may quote.
type vocabulary struct {
	*product
	// text is all string literals of the programs and all templates of the chart.
	text     string
	words    map[string]bool
	fields   fieldTree
	makefile string
	// testCode is the Go code of all tests and tools, which only contributor pages may quote.
	testCode string
}

var word = regexp.MustCompile(`\w+`)

func readVocabulary(t *testing.T) *vocabulary {
	t.Helper()
	v := &vocabulary{product: readProduct(t), words: map[string]bool{}, makefile: "\n" + readFile(t, "Makefile")}
	texts := v.texts
	walkFiles(t, []string{chartDir + "/templates", chartDir + "/files/monitoring"}, func(path string) {
		texts = append(texts, readFile(t, path))
	})
	v.text = strings.Join(texts, "\n")
	for _, w := range word.FindAllString(v.text, -1) {
		v.words[w] = true
	}

	var values any
	require.NoError(t, yaml.Unmarshal([]byte(readFile(t, chartDir+"/values.yaml")), &values))
	v.fields = fieldTree{"Helm values": fieldsOfValue(values)}
	for _, object := range []any{
		v2alpha1.CiliumNetworkDriverNodeConfig{}, v2alpha1.CiliumNetworkDriverClusterConfig{},
		v2alpha1.CiliumNetworkDriverNetwork{}, v2alpha1.CiliumNetworkDriverAddress{},
		corev1.Pod{}, resourceapi.ResourceClaim{}, resourceapi.DeviceClass{}, resourceapi.ResourceSlice{},
	} {
		typ := reflect.TypeOf(object)
		v.fields[typ.Name()] = fieldsOfType(typ)
	}

	var testCode strings.Builder
	walkFiles(t, append([]string{"test", "tools"}, productDirs...), func(path string) {
		isTool := strings.HasPrefix(path, "test/") || strings.HasPrefix(path, "tools/")
		if (strings.HasSuffix(path, "_test.go") || isTool && strings.HasSuffix(path, ".go")) &&
			path != "test/docs/quotes_test.go" {
			testCode.WriteString(readFile(t, path))
		}
	})
	v.testCode = testCode.String()
	return v
}

var (
	quotedFlag = regexp.MustCompile(`^--[a-z][a-z0-9-]*`)
	makeTarget = regexp.MustCompile(`(?m)^(?:\w+=\S+ )*make ([a-z][a-z0-9-]*)`)
	repoPath   = regexp.MustCompile(`^(api|cmd|examples|install|internal|operator|pkg|test|tools)/[\w./-]*$`)
	fileName   = regexp.MustCompile(`\.(md|go|json|txt|yaml|tar|gz|sock|log)$`)
	// quotedName matches a name or a field path, alone or followed by a value: "vlan: 5", "agent.hostPID=false".
	quotedName = regexp.MustCompile(`^([A-Za-z]\w*(?:(?:\[\])?\.[A-Za-z]\w*)*)(?:\[\])?(?:$|: |=)`)
	// plainWord matches what may just as well be a command, an interface name or a placeholder.
	plainWord = regexp.MustCompile(`^([a-z0-9]+|[A-Z0-9_]+)$`)
)

// checkMessage returns an error unless one string of the code contains the message. "..." stands for a variable part.
func (v *vocabulary) checkMessage(message string) error {
	pattern := strings.ReplaceAll(regexp.QuoteMeta(message), regexp.QuoteMeta("..."), ".*")
	if !regexp.MustCompile(pattern).MatchString(v.text) {
		return fmt.Errorf("the code has no message %q", message)
	}
	return nil
}

// checkMake returns an error if a script calls a make target that does not exist.
func (v *vocabulary) checkMake(script string) error {
	for _, call := range makeTarget.FindAllStringSubmatch(script, -1) {
		if !strings.Contains(v.makefile, "\n"+call[1]+":") {
			return fmt.Errorf("the Makefile has no target %s", call[1])
		}
	}
	return nil
}

// checkSpan returns an error if a code span has the form of a flag, path, make target, field or other name, and no such
// thing exists. With mayQuoteGo, it also accepts Go identifiers and the flags of test tools.
func (v *vocabulary) checkSpan(span string, mayQuoteGo bool) error {
	if flag := quotedFlag.FindString(span); flag != "" {
		if v.flags[flag] != "" || slices.Contains(foreignNames, flag) ||
			mayQuoteGo && strings.Contains(v.testCode, `"`+flag[2:]+`"`) {
			return nil
		}
		return fmt.Errorf("no program has the flag %s", flag)
	}
	if repoPath.MatchString(span) {
		_, err := os.Stat(filepath.Join(root, span))
		return err
	}
	match := quotedName.FindStringSubmatch(span)
	if match == nil {
		return v.checkMake(span)
	}
	name := match[1]
	path := strings.Split(strings.ReplaceAll(name, "[]", ""), ".")
	last := path[len(path)-1]
	switch {
	case plainWord.MatchString(name), fileName.MatchString(name), slices.Contains(foreignNames, name):
	case v.fields.contains(path), v.words[name], v.untaggedFields[name], v.metrics[name] != "":
	case len(path) > 1 && strings.Contains(v.text, name): // a domain name, for example
	case mayQuoteGo && (v.identifiers[last] || strings.Contains(v.testCode, "func "+last+"(")):
	default:
		return fmt.Errorf("%s is not a field, Helm value, metric or reason; if it belongs to other software, "+
			"add it to foreignNames", name)
	}
	return nil
}

// checkPage returns one error for each quotation of a page that the code lacks. A page marks a message of the product
// with quotation marks around the code span.
func (v *vocabulary) checkPage(p page) []error {
	mayQuoteGo := isForContributors(p.file) || p.file == "Documentation/reference/go-api.md"
	var errs []error
	report := func(line int, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s:%d: %w", p.file, line, err))
		}
	}
	prose := strings.Join(p.prose, "\n")
	for _, at := range code.FindAllStringIndex(prose, -1) {
		before := prose[:at[0]]
		after := prose[at[1]:]
		span := strings.Join(strings.Fields(prose[at[0]+1:at[1]-1]), " ")
		line := 1 + strings.Count(before, "\n")
		if strings.HasSuffix(before, `"`) && strings.HasPrefix(after, `"`) {
			report(line, v.checkMessage(span))
		} else {
			report(line, v.checkSpan(span, mayQuoteGo))
		}
	}
	for _, b := range p.blocks {
		if b.Lang == Shell {
			report(b.Line, v.checkMake(b.Text))
		}
	}
	return errs
}

// TestQuotesExist checks that each message, flag, field, metric, reason, path and make target on a page exists.
func TestQuotesExist(t *testing.T) {
	v := readVocabulary(t)
	all, err := readPages(root)
	require.NoError(t, err)
	var manual strings.Builder
	for _, p := range all {
		if slices.Contains(uncheckedPages, p.file) {
			continue
		}
		manual.WriteString(p.source)
		for _, err := range v.checkPage(p) {
			t.Error(err)
		}
	}
	for _, name := range foreignNames {
		if !strings.Contains(manual.String(), "`"+name) {
			t.Errorf("no page quotes %s: remove it from foreignNames", name)
		}
	}
}

func TestWrongQuotesAreFound(t *testing.T) {
	v := readVocabulary(t)
	v.text += "\ndevice %s is gone: try again"
	for _, test := range []struct{ right, wrong string }{
		{"\"`device ... is gone: try\nagain`\"", "\"`device ... is gone: give up`\""},
		{"`--journal-dir=/run/a`", "`--journal-path`"},
		{"`pools[].filter.pfNames`", "`pools[].pfNames`"},
		{"`spec.addressReuse.retain: 1h`", "`spec.addressReuse.keep: 1h`"},
		{"`agent.gateHook.enabled=false`", "`operator.gateHook.enabled=false`"},
		{"`podIfName`", "`podInterfaceName`"},
		{"`WaitingForNRI`", "`WaitingForCDI`"},
		{"`operator_leader`", "`operator_followers`"},
		{"`test/docs`", "`test/pages`"},
		{"`make images`", "`make pictures`"},
		{"```sh repo\nmake images\n```", "```sh repo\nmake pictures\n```"},
	} {
		for source, want := range map[string]int{test.right: 0, test.wrong: 1} {
			p, err := readPage("a.md", source+"\n")
			require.NoError(t, err)
			require.Len(t, v.checkPage(p), want, source)
		}
	}
}
