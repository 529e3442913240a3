// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/tools/chart"
	"github.com/cilium/networkdriver/tools/installer"
)

// strictRegistry refuses as real registries do.
type strictRegistry struct {
	// twoLevels answers a third level as Docker Hub does.
	twoLevels bool
	// existing lists the only repositories, unless it is nil. ECR creates none by default.
	existing []string
	// immutable refuses to write a tag again, even with the same content, as Harbor does.
	immutable bool
	// outage is the status of every upload, unless it is 0.
	outage int
}

var repositoryPath = regexp.MustCompile(`^/v2/(.+)/(blobs|manifests)/(.*)$`)

func (s strictRegistry) serve(t *testing.T) (host string) {
	var tags sync.Map
	registry := emptyRegistry()
	return serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		refuse := func(status int, code string) {
			w.WriteHeader(status)
			_, _ = io.WriteString(w, `{"errors": [{"code": "`+code+`"}]}`)
		}
		isWrittenAgain := func() bool { _, again := tags.LoadOrStore(r.URL.Path, true); return again }
		switch m := repositoryPath.FindStringSubmatch(r.URL.Path); {
		case m == nil:
			registry.ServeHTTP(w, r)
		case strings.Count(m[1], "/") > 1 && s.outage != 0:
			refuse(s.outage, "UNAVAILABLE")
		case strings.Count(m[1], "/") > 1 && s.twoLevels:
			refuse(http.StatusUnauthorized, "UNAUTHORIZED")
		case s.existing != nil && !slices.Contains(s.existing, m[1]):
			refuse(http.StatusNotFound, "NAME_UNKNOWN")
		case s.immutable && r.Method == http.MethodPut && m[2] == "manifests" && !strings.Contains(m[3], ":") && isWrittenAgain():
			refuse(http.StatusPreconditionFailed, "PRECONDITION")
		default:
			registry.ServeHTTP(w, r)
		}
	}))
}

func TestUsualNamesAreTheChartsDefaults(t *testing.T) {
	c, err := chart.Load()
	require.NoError(t, err)
	for component, name := range map[string]string{"agent": agentRepository, "operator": operatorRepository} {
		require.Equal(t, name, c.Values[component].(map[string]any)["image"].(map[string]any)["repository"])
	}
}

func TestPushWithTwoLevels(t *testing.T) {
	host := strictRegistry{twoLevels: true}.serve(t)
	dir := releaseFiles(t, released.version)
	var out strings.Builder
	require.NoError(t, push(t.Context(), &out, dir, host+"/alice"))
	require.Contains(t, out.String(), "Pushed "+host+"/alice/cilium-agent:")
	require.Contains(t, out.String(), "oci://"+host+"/alice/cilium-network-driver ")
	require.Contains(t, out.String(), " --set agent.image.repository=cilium-network-driver-agent"+
		" --set operator.image.repository=cilium-network-driver-operator ")

	out.Reset()
	require.NoError(t, push(t.Context(), &out, dir, host))
	require.Contains(t, out.String(), "Pushed "+host+"/cilium/agent:", "the usual names stay where they work")
	require.NotContains(t, out.String(), "image.repository")
}

func TestPushWithImmutableTags(t *testing.T) {
	host := strictRegistry{immutable: true}.serve(t)
	dir := releaseFiles(t, released.version)
	require.NoError(t, push(t.Context(), io.Discard, dir, host))
	var out strings.Builder
	require.NoError(t, push(t.Context(), &out, dir, host))
	require.NotContains(t, out.String(), "Pushed")

	mutable := strictRegistry{}.serve(t)
	require.NoError(t, push(t.Context(), io.Discard, dir, mutable))
	require.NoError(t, os.Remove(filepath.Join(dir, "agent-arm64.tar")))
	require.ErrorContains(t, push(t.Context(), io.Discard, dir, host), "PUSH_VERSION")
	out.Reset()
	require.NoError(t, push(t.Context(), &out, dir, mutable))
	require.Contains(t, out.String(), "Pushed "+mutable+"/cilium/agent:", "other content is never kept")
}

func TestRefusalComesBeforeTheBuild(t *testing.T) {
	dir := releaseFiles(t, released.version)
	t.Setenv("KUBECONFIG", os.DevNull)
	t.Setenv("HELM_KUBECONTEXT", "")
	usual := []string{"a/" + agentRepository, "a/" + operatorRepository, "a/" + chartRepository}
	const accepted = "the kubeconfig has no current context"
	for name, c := range map[string]struct {
		strictRegistry
		path, want string
	}{
		"no repository":           {strictRegistry{existing: []string{}}, "/a", "create these: HOST/" + strings.Join(usual, ", HOST/")},
		"no chart repository":     {strictRegistry{existing: usual[:2]}, "/a", "cannot push to HOST/" + usual[2]},
		"all repositories":        {strictRegistry{existing: usual}, "/a", accepted},
		"no repository, 2 levels": {strictRegistry{existing: []string{}, twoLevels: true}, "/a", "these: HOST/a/cilium-network-driver-agent"},
		"too deep":                {strictRegistry{twoLevels: true}, "/a/b", "give REGISTRY one"},
		"two levels":              {strictRegistry{twoLevels: true}, "/a", accepted},
		"outage":                  {strictRegistry{outage: http.StatusNotImplemented}, "/a", "UNAVAILABLE"},
	} {
		host := c.serve(t)
		err := install(t.Context(), installer.Options{}, host+c.path, dir, true, []string{"false"})
		require.ErrorContains(t, err, strings.ReplaceAll(c.want, "HOST", host), name)
	}
}
