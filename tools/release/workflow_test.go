// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"debug/buildinfo"
	"flag"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/stretchr/testify/require"
	helmregistry "helm.sh/helm/v4/pkg/registry"
	"sigs.k8s.io/yaml"
)

var runWorkflow = flag.Bool("workflow", false, "run the steps of the release workflow, as make test-release does")

// copySources copies the repository, with empty programs, because the real ones take an hour for all platforms.
const copySources = `git -C "$SOURCES" ls-files -z --cached --others --exclude-standard |
	tar -cC "$SOURCES" --null --ignore-failed-read -T - | tar -x
for dir in cmd/*; do rm -r $dir; mkdir $dir; echo 'package main; func main() {}' > $dir/main.go; done`

// hostedPrograms replace the programs that talk to GitHub. Docker's login leaves a file as the real one does.
const hostedPrograms = `gh() { echo "$@" > _out/gh; }
docker() { echo "{\"auths\": {\"$2\": {\"auth\": \"$(printf %s "$4:$(cat)" | base64)\"}}}" > "$DOCKER_CONFIG/config.json"; }
`

// TestWorkflow tags a copy of the repository, and runs the shell steps that build and publish the release.
func TestWorkflow(t *testing.T) {
	if !*runWorkflow {
		t.Skip("the test compiles for four platforms; make test-release runs it")
	}
	registry := emptyRegistry()
	host, public := serve(t, withLogin(registry)), serve(t, registry)
	sources, err := filepath.Abs(repository)
	require.NoError(t, err)
	for name, value := range map[string]string{
		"SOURCES": sources, "MAKEFLAGS": "", "MAKELEVEL": "", "DOCKER_CONFIG": t.TempDir(), "HELM_CONFIG_HOME": t.TempDir(),
		"REGISTRY_HOST": host, "GITHUB_ACTOR": "a", "GH_TOKEN": "b", "GITHUB_REF_NAME": "v99.0.0-rc.1",
		"GITHUB_SERVER_URL": "https://git.example.com", "GITHUB_REPOSITORY": "Team/Driver",
	} {
		t.Setenv(name, value)
	}
	r := repo{t, t.TempDir()}
	shell := func(script string) string {
		cmd := exec.CommandContext(t.Context(), "bash", "-eo", "pipefail", "-c", hostedPrograms+script)
		cmd.Dir = r.dir
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s\n%s", script, out)
		return string(out)
	}
	shell(copySources)
	r.git("init", "-q")
	r.commit()
	r.git("tag", os.Getenv("GITHUB_REF_NAME"))

	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	require.NoError(t, yaml.Unmarshal([]byte(shell("cat .github/workflows/release.yaml")), &workflow))
	for _, step := range append(workflow.Jobs["build"].Steps, workflow.Jobs["publish"].Steps...) {
		shell(step.Run)
	}

	for _, image := range []string{"agent", "operator"} {
		response, err := http.Get("http://" + public + "/v2/team/driver/cilium/network-driver-" + image + "/manifests/99.0.0-rc.1")
		require.NoError(t, err)
		defer response.Body.Close()
		index, err := v1.ParseIndexManifest(response.Body)
		require.NoError(t, err)
		require.Len(t, index.Manifests, 2, image)
	}
	const chart, home = "/team/driver/charts/cilium-network-driver", "https://git.example.com/Team/Driver"
	client, err := helmregistry.NewClient(helmregistry.ClientOptPlainHTTP())
	require.NoError(t, err)
	pulled, err := client.Pull(public + chart + ":99.0.0-rc.1")
	require.NoError(t, err)
	require.Equal(t, home, pulled.Chart.Meta.Home)

	const forMac = "/kubectl-ndev-darwin-arm64.tar.gz"
	for _, want := range []string{"--prerelease=true", "oci://" + host + chart, "_out/release" + forMac, sums} {
		require.Contains(t, shell("cat _out/gh"), want)
	}
	require.Contains(t, shell("cat _out/release/ndev.yaml"), home+"/releases/download/v99.0.0-rc.1"+forMac)
	shell("tar -xzf _out/release" + forMac)
	info, err := buildinfo.ReadFile(filepath.Join(r.dir, plugin))
	require.NoError(t, err)
	require.Contains(t, info.String(), "GOOS=darwin")
}
