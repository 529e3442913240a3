// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"archive/tar"
	"bytes"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	fakeregistry "github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/stretchr/testify/require"
	helmregistry "helm.sh/helm/v4/pkg/registry"
)

// releaseFiles returns a directory with the chart, and with an empty agent image for two architectures.
func releaseFiles(t *testing.T, tag string) string {
	// Keep the test away from the user's credentials.
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	t.Setenv("HELM_CONFIG_HOME", t.TempDir())
	dir := t.TempDir()
	require.NoError(t, released.packChart(dir))
	for _, arch := range []string{"amd64", "arm64"} {
		image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: arch})
		require.NoError(t, err)
		files, err := layout.Write(t.TempDir(), empty.Index)
		require.NoError(t, err)
		require.NoError(t, files.AppendImage(image,
			layout.WithAnnotations(map[string]string{imageNameAnnotation: "localhost/cilium/agent:" + tag})))
		var archive bytes.Buffer
		out := tar.NewWriter(&archive)
		require.NoError(t, out.AddFS(os.DirFS(string(files))))
		require.NoError(t, out.Close())
		require.NoError(t, os.WriteFile(filepath.Join(dir, "agent-"+arch+".tar"), archive.Bytes(), 0o644))
	}
	return dir
}

func serve(t *testing.T, handler http.Handler) (host string) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func emptyRegistry() http.Handler {
	return fakeregistry.New(fakeregistry.Logger(log.New(io.Discard, "", 0)))
}

func TestPush(t *testing.T) {
	host := serve(t, emptyRegistry())
	dir := releaseFiles(t, released.version)
	var out strings.Builder
	require.NoError(t, push(t.Context(), &out, dir, host+"/team/"))
	chart := host + "/team/charts/cilium-network-driver"
	require.True(t, strings.HasSuffix(out.String(), "\nhelm upgrade --install network-driver oci://"+chart+" --version 1.2.3-rc.1 "+
		"-n kube-system --reset-then-reuse-values --set networkDriver.enabled=true --set image.registry="+host+"/team --plain-http\n"), &out)

	response, err := http.Get("http://" + host + "/v2/team/cilium/agent/manifests/1.2.3-rc.1")
	require.NoError(t, err)
	defer response.Body.Close()
	index, err := v1.ParseIndexManifest(response.Body)
	require.NoError(t, err)
	require.Len(t, index.Manifests, 2)
	for i, arch := range []string{"amd64", "arm64"} {
		packed, _, err := imageIn(filepath.Join(dir, "agent-"+arch+".tar"))
		require.NoError(t, err)
		require.Equal(t, packed.Digest, index.Manifests[i].Digest, "the digests of a release stay valid")
		require.Equal(t, "linux/"+arch, index.Manifests[i].Platform.String())
	}

	client, err := helmregistry.NewClient(helmregistry.ClientOptPlainHTTP())
	require.NoError(t, err)
	pulled, err := client.Pull(chart + ":1.2.3-rc.1")
	require.NoError(t, err)
	require.Equal(t, "1.2.3-rc.1", pulled.Chart.Meta.AppVersion)

	export := regexp.MustCompile(`(?m)^export .*`).FindString(out.String())
	exported, err := exec.CommandContext(t.Context(), "sh", "-c", export+`; echo "$IMAGE_REGISTRY"; cat "$CHART"`).Output()
	require.NoError(t, err)
	require.Equal(t, host+"/team\n"+string(pulled.Chart.Data), string(exported), "the manual's commands use what was pushed")
}

// withLogin admits only the user a with the password b.
func withLogin(registry http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "a" || password != "b" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		registry.ServeHTTP(w, r)
	})
}

func TestPushLogsIn(t *testing.T) {
	files := map[string]string{"DOCKER_CONFIG": "config.json", "HELM_CONFIG_HOME": "registry/config.json"}
	for variable, file := range files {
		host := serve(t, withLogin(emptyRegistry()))
		dir := releaseFiles(t, released.version)
		require.ErrorContains(t, push(t.Context(), io.Discard, dir, host), "docker login")
		file = filepath.Join(os.Getenv(variable), file)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, []byte(`{"auths": {"`+host+`": {"auth": "YTpi"}}}`), 0o600))
		require.NoError(t, push(t.Context(), io.Discard, dir, host), variable)
	}
}

// The library falls back to plain HTTP for a loopback address as it does for a private one.
func TestNoFallbackToPlainHTTP(t *testing.T) {
	r := registry{prefix: serve(t, emptyRegistry()), repositories: []string{agentRepository}}
	require.ErrorContains(t, r.ping(t.Context()), "start REGISTRY with http://")
	r.plainHTTP = true
	require.NoError(t, r.ping(t.Context()))
}

func TestPushRefusesDamagedImage(t *testing.T) {
	dir := releaseFiles(t, released.version)
	file := filepath.Join(dir, "agent-arm64.tar")
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, bytes.ReplaceAll(data, []byte("linux"), []byte("minix")), 0o644))
	require.ErrorContains(t, push(t.Context(), io.Discard, dir, serve(t, emptyRegistry())), file+" is damaged")
}

func TestPushChecksFilesFirst(t *testing.T) {
	host := serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the registry was asked") }))
	require.ErrorContains(t, push(t.Context(), io.Discard, t.TempDir(), host), "has 0 charts")
	require.ErrorContains(t, push(t.Context(), io.Discard, releaseFiles(t, "other"), host), "the chart needs 1.2.3-rc.1")
}

func TestParseRegistry(t *testing.T) {
	for value, want := range map[string]string{
		"registry.example.com": "registry.example.com", "oci://registry.example.com/a/b/": "registry.example.com/a/b",
		"https://registry.example.com:5000/a": "registry.example.com:5000/a", "http://localhost": "localhost",
	} {
		prefix, plainHTTP, err := parseRegistry(value)
		require.NoError(t, err)
		require.Equal(t, want, prefix)
		require.Equal(t, strings.HasPrefix(value, "http:"), plainHTTP)
	}
	for _, value := range []string{"", "team", "team/network", "registry.example.com/Team", "registry.example.com/a:tag", "a b"} {
		_, _, err := parseRegistry(value)
		require.ErrorContains(t, err, "such as registry.example.com/network", value)
	}
}
