// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

//go:build adapted

package cilium

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	ciliumio "github.com/cilium/cilium/pkg/k8s/apis/cilium.io"
	ciliumcrds "github.com/cilium/cilium/pkg/k8s/apis/cilium.io/client"
	"github.com/cilium/cilium/pkg/k8s/apis/crdhelpers"
	k8sclient "github.com/cilium/cilium/pkg/k8s/client"
	"github.com/cilium/cilium/pkg/versioncheck"
	"github.com/cilium/hive/cell"
	"github.com/cilium/hive/hivetest"
	"github.com/stretchr/testify/require"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apiextensions "k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/crds"
	"github.com/cilium/networkdriver/integration/cilium/internal/testhost"
	"github.com/cilium/networkdriver/integration/cilium/operator"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

const (
	install = "helm upgrade --install network-driver install/helm/cilium-network-driver -n kube-system " +
		"--set networkDriver.enabled=true --take-ownership --server-side=true --force-conflicts"
	sharedCRDs  = "ciliumnetworkdriverclusterconfigs.cilium.io ciliumnetworkdrivernodeconfigs.cilium.io"
	applyConfig = `kubectl apply -f - <<<'{"apiVersion": "cilium.io/v2alpha1", "kind": "CiliumNetworkDriverClusterConfig",
		"metadata": {"name": "all"}, "spec": {"spec": {"pools": [{"name": "p", "claims": "NetworkOnly", "filter": {}}]}}}'`
	pinned = ciliumio.CustomResourceDefinitionSchemaVersion
)

// cluster is an API server on which Cilium's operator may create any CRD, but update only that of CiliumNodes. Cilium's
// chart grants that while Cilium's own network driver is off.
type cluster struct {
	*testing.T
	*lab.ControlPlane
	asCilium apiextensions.Interface
}

func startCluster(t *testing.T) cluster {
	options := lab.ControlPlaneOptions{Dir: t.TempDir(), Bin: []string{testenv.KubeBin(t)}}
	server, err := lab.StartControlPlane(t.Context(), options)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	config, err := server.UserRESTConfig("cilium-operator")
	require.NoError(t, err)
	c := cluster{t, server, apiextensions.NewForConfigOrDie(config)}
	c.grant("create", "--verb=create,get,list,watch")
	c.grant("update", "--verb=update --resource-name=ciliumnodes.cilium.io")
	return c
}

func (c cluster) grant(name, rule string) {
	c.must("kubectl create clusterrole " + name + " --resource=customresourcedefinitions " + rule +
		"; kubectl create clusterrolebinding " + name + " --user=cilium-operator --clusterrole=" + name)
}

func (c cluster) shell(script string) (string, error) {
	cmd := exec.CommandContext(c.Context(), "bash", "-ec", script)
	cmd.Dir = "../.."
	cmd.Env = append(os.Environ(), "KUBECONFIG="+c.Kubeconfig(), "HOME="+c.TempDir(),
		"PATH=bin:"+testenv.KubeBin(c.T)+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c cluster) must(script string) string {
	c.Helper()
	out, err := c.shell(script)
	require.NoError(c, err, "%s\n%s", script, out)
	return out
}

func (c cluster) awaitOutput(script, want string) {
	c.Helper()
	eventuallyContains(c.T, func() string { out, _ := c.shell(script); return out }, want)
}

// startCilium runs the code with which Cilium's operator registers its CRDs at each start. The two CRDs that
// Cilium 1.21 adds are stand-ins with this schema version.
func (c cluster) startCilium(schemaVersion string) (err error) {
	const label = ciliumio.CustomResourceDefinitionSchemaVersionKey
	manifest, err := os.ReadFile("../../test/e2e/testdata/cilium-crds.yaml")
	require.NoError(c, err)
	err = ciliumcrds.CreateCustomResourceDefinitions(hivetest.Logger(c.T), c.asCilium)
	for document := range strings.SplitSeq(string(manifest), "\n---\n") {
		crd := &apiextensionsv1.CustomResourceDefinition{}
		require.NoError(c, yaml.Unmarshal([]byte(document), crd))
		crd.Labels[label] = schemaVersion
		err = errors.Join(err, crdhelpers.CreateUpdateCRD(hivetest.Logger(c.T), c.asCilium, crd,
			crdhelpers.NewDefaultPoller(), crdhelpers.NeedsUpdateV1Factory(label, versioncheck.MustVersion(schemaVersion))))
	}
	return err
}

func (c cluster) crd(name string) *apiextensionsv1.CustomResourceDefinition {
	crd, err := c.asCilium.ApiextensionsV1().CustomResourceDefinitions().Get(c.Context(), name, metav1.GetOptions{})
	require.NoError(c, err)
	return crd
}

func (c cluster) requireWhole() {
	c.Helper()
	for _, want := range crds.Objects() {
		require.Equal(c, want.Spec.Versions[0].Schema, c.crd(want.Name).Spec.Versions[0].Schema, want.Name)
	}
	c.awaitOutput("kubectl get ndcc all -o jsonpath={.spec.spec.pools[0].claims}", "NetworkOnly")
}

func TestAPICiliumFirst(t *testing.T) {
	c := startCluster(t)
	require.NoError(t, c.startCilium(pinned))
	before := c.crd(strings.Fields(sharedCRDs)[0])
	c.must(install)
	c.awaitOutput(applyConfig, "created")
	require.Equal(t, before.UID, c.crd(before.Name).UID)
	require.NoError(t, c.startCilium(pinned), "Cilium restarts")
	require.NoError(t, c.startCilium("2.0.0"), "Cilium is upgraded")
	c.requireWhole()

	// A rollback to release 0.3 removes the label, and the manual has the user set it again.
	c.must("kubectl label crd " + sharedCRDs + " io.cilium.k8s.crd.schema.version-")
	require.ErrorContains(t, c.startCilium(pinned), "forbidden")
	c.must("kubectl label crd " + sharedCRDs + " io.cilium.k8s.crd.schema.version=999.0.0")
	require.NoError(t, c.startCilium(pinned))
}

func TestAPIDriverFirst(t *testing.T) {
	c := startCluster(t)
	c.must(install)
	c.awaitOutput(applyConfig, "created")
	require.NoError(t, c.startCilium(pinned))
	c.requireWhole()
	ciliumNodes := c.crd("ciliumnodes.cilium.io")

	// The operator cell works in Cilium's Hive.
	c.must(`kubectl create -f - <<<'{"apiVersion": "cilium.io/v2", "kind": "CiliumNode", "metadata": {"name": "n"},
		"spec": {"ipam": {"podCIDRs": ["10.0.0.0/24"]}}}'`)
	health := startHost(t, testhost.Operator, cell.Group(cell.Config(commandFlags{}), operator.Cell[k8sclient.Clientset]()),
		"--enable-network-driver", "--network-driver-socket-path=", "--k8s-namespace=default",
		"--k8s-kubeconfig-path="+c.Kubeconfig())
	const nodeConfig = `kubectl get ndnc n -o jsonpath="{.metadata.generation} {.spec.pools[0].claims}"`
	c.awaitOutput(nodeConfig, "1 NetworkOnly")
	c.must("kubectl -n default get lease cilium-network-driver-operator")
	eventuallyContains(t, health, "checks: Ready")

	// With its own driver on, Cilium may update the CRDs. It replaces them only once the label is gone.
	c.grant("driver", "--verb=update")
	require.NoError(t, c.startCilium(pinned))
	c.requireWhole()
	c.must("kubectl label crd " + sharedCRDs + " io.cilium.k8s.crd.schema.version-")
	require.NoError(t, c.startCilium(pinned))
	eventuallyContains(t, health, "checks: The network driver is not ready")
	for _, object := range []string{"ndcc/all", "ndnc/n"} {
		c.awaitOutput("kubectl label --dry-run=server "+object+" a=b", "would drop the pools' restrictions")
	}

	c.must(install)
	eventuallyContains(t, health, "checks: Ready")
	c.requireWhole()
	c.awaitOutput(nodeConfig, "1 NetworkOnly")
	require.Equal(t, ciliumNodes.Spec, c.crd(ciliumNodes.Name).Spec, "the upgrade leaves Cilium's other CRDs alone")
}
