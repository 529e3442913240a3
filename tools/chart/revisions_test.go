// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/action"
	"helm.sh/helm/v4/pkg/chart/common"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/kube"
	releasev1 "helm.sh/helm/v4/pkg/release/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/client-go/rest"
)

const ciliumNodeCRD = "ciliumnodes.cilium.io"

// release is a Helm release of the chart's CiliumNode CRD and nothing else.
type release struct {
	*testing.T
	cluster *cluster
	helm    *action.Configuration
	name    string
}

func (c *cluster) newRelease(t *testing.T, name string) release {
	flags := genericclioptions.NewConfigFlags(false)
	flags.CacheDir = new(t.TempDir())
	flags.APIServer = &c.config.Host
	flags.KubeConfig = new("/dev/null")
	flags.WrapConfigFn = func(*rest.Config) *rest.Config { return rest.CopyConfig(c.config) }
	r := release{t, c, action.NewConfiguration(action.ConfigurationSetLogger(slog.DiscardHandler)), name}
	require.NoError(t, r.helm.Init(flags, "kube-system", "secret"))
	return r
}

// chart returns the chart. With stored, the CRD is part of the manifest, as it is in the charts up to release 0.6.0.
func (r release) chart(stored bool) *chartv2.Chart {
	chart, err := Load()
	require.NoError(r, err)
	var kept []*common.File
	for _, file := range chart.Templates {
		if stored {
			file.Data = []byte(strings.ReplaceAll(string(file.Data), `"helm.sh/hook"`, `"example.com/no-hook"`))
		}
		if file.Name == "templates/crds.yaml" || file.Name == "templates/_helpers.tpl" || file.Name == "templates/NOTES.txt" {
			kept = append(kept, file)
		}
	}
	chart.Templates = kept
	return chart
}

func (release) values() map[string]any {
	values := enabled()
	values["crds"] = map[string]any{"networkDriver": false}
	return values
}

func (r release) newInstall() *action.Install {
	install := action.NewInstall(r.helm)
	install.ReleaseName = r.name
	install.Namespace = "kube-system"
	install.WaitStrategy = kube.HookOnlyStrategy
	install.Timeout = testTimeout
	return install
}

func (r release) install(chart *chartv2.Chart) (manifest string) {
	installed, err := r.newInstall().RunWithContext(r.Context(), chart, r.values())
	require.NoError(r, err)
	return installed.(*releasev1.Release).Manifest
}

func (r release) upgrade() {
	upgrade := action.NewUpgrade(r.helm)
	upgrade.Namespace = "kube-system"
	upgrade.WaitStrategy = kube.HookOnlyStrategy
	upgrade.Timeout = testTimeout
	_, err := upgrade.RunWithContext(r.Context(), r.name, r.chart(false), r.values())
	require.NoError(r, err)
}

// rollBack returns to the first revision. It overrides other field managers, as Flux does.
func (r release) rollBack() error {
	rollback := action.NewRollback(r.helm)
	rollback.Version = 1
	rollback.WaitStrategy = kube.HookOnlyStrategy
	rollback.Timeout = testTimeout
	rollback.ServerSideApply = "true"
	rollback.ForceConflicts = true
	return rollback.Run(r.name)
}

func (r release) crd() *unstructured.Unstructured {
	crd, err := r.cluster.objects.Resource(definitionResource).Get(r.Context(), ciliumNodeCRD, metav1.GetOptions{})
	require.NoError(r, err)
	return crd
}

// installCilium replaces the CRD's labels and spec, as Cilium's operator does. It returns the new spec.
func (r release) installCilium() (spec any) {
	require.Eventually(r, func() bool {
		crd := r.crd()
		crd.SetLabels(map[string]string{"io.cilium.k8s.crd.schema.version": "1.32.1"})
		version := crd.Object["spec"].(map[string]any)["versions"].([]any)[0].(map[string]any)
		version["subresources"] = map[string]any{"status": map[string]any{}}
		_, err := r.cluster.objects.Resource(definitionResource).
			Update(r.Context(), crd, metav1.UpdateOptions{FieldManager: "cilium-operator"})
		return err == nil // The API server also writes to a new CRD.
	}, testTimeout, 50*time.Millisecond)
	return r.crd().Object["spec"]
}

func (r release) deleteCRD() {
	// The API server can take five minutes to delete a CRD whose objects nobody has listed yet.
	require.Eventually(r, func() bool {
		_, err := r.cluster.objects.Resource(ciliumNodeResource).List(r.Context(), metav1.ListOptions{})
		return err == nil
	}, testTimeout, 50*time.Millisecond)
	definitions := r.cluster.objects.Resource(definitionResource)
	require.NoError(r, definitions.Delete(r.Context(), ciliumNodeCRD, metav1.DeleteOptions{}))
	require.Eventually(r, func() bool {
		_, err := definitions.Get(r.Context(), ciliumNodeCRD, metav1.GetOptions{})
		return apierrors.IsNotFound(err)
	}, testTimeout, 50*time.Millisecond)
}

// testStoredRevisions installs Cilium after the driver, and then lets Helm apply what it has stored.
func (c *cluster) testStoredRevisions(t *testing.T) {
	fresh := c.newRelease(t, "fresh")
	require.NotContains(t, fresh.install(fresh.chart(false)), ciliumNodeCRD, "drift correction applies the manifest")
	ciliums := fresh.installCilium()
	fresh.upgrade()
	require.NoError(t, fresh.rollBack())
	require.Equal(t, ciliums, fresh.crd().Object["spec"])
	fresh.deleteCRD()
	fresh.upgrade()
	require.NotEqual(t, ciliums, fresh.crd().Object["spec"], "an upgrade installs a missing CRD too")
	fresh.deleteCRD()

	old := c.newRelease(t, "old")
	require.Contains(t, old.install(old.chart(true)), ciliumNodeCRD)
	ciliums = old.installCilium()
	old.upgrade()
	require.Equal(t, ciliums, old.crd().Object["spec"])
	require.NoError(t, old.rollBack())
	require.NotEqual(t, ciliums, old.crd().Object["spec"], "the control: the older chart's revision is unsafe")
	old.deleteCRD()
}

// testNoHooks follows the advice that an installation without hooks prints.
func (c *cluster) testNoHooks(t *testing.T) {
	r := c.newRelease(t, "no-hooks")
	install := r.newInstall()
	install.DisableHooks = true
	installed, err := install.RunWithContext(t.Context(), r.chart(false), r.values())
	require.NoError(t, err)
	require.Contains(t, installed.(*releasev1.Release).Info.Notes, "--no-hooks")
	r.upgrade()
	require.NotContains(t, render(t, enabled(), Options{Cluster: c.config}).Notes, "--no-hooks")
	r.deleteCRD()
}

// testHelmWait installs a user's chart whose network precedes its pool, also in the way that the manual advises.
func (c *cluster) testHelmWait(t *testing.T) {
	for strategy, succeeds := range map[kube.WaitStrategy]bool{kube.StatusWatcherStrategy: false, kube.LegacyStrategy: true} {
		install := c.newRelease(t, string(strategy)).newInstall()
		install.WaitStrategy = strategy
		if !succeeds {
			install.Timeout = time.Second
		}
		network := strings.NewReplacer("backup", install.ReleaseName, "sriov-pool", install.ReleaseName).
			Replace(gitOpsBlocks(t, "name: backup")[0])
		_, err := install.RunWithContext(t.Context(), &chartv2.Chart{
			Metadata:  &chartv2.Metadata{APIVersion: chartv2.APIVersionV2, Name: "app", Version: "1.0.0"},
			Templates: []*common.File{{Name: "templates/network.yaml", Data: []byte(network)}},
		}, nil)
		require.Equal(t, succeeds, err == nil, "--wait=%s: %v", strategy, err)
	}
}

// Flux appends a digest to the version of a chart.
func TestLongChartVersion(t *testing.T) {
	for version, want := range map[string]string{
		"0.6.0-dev-gac1fe05ffbce-dirty1234abcd+0123456789ab": "0.6.0-dev-gac1fe05ffbce-dirty1234abcd_012",
		"0.6.0-dev-gac1fe05ffbce-dirty1234abcdefg+012345678": "0.6.0-dev-gac1fe05ffbce-dirty1234abcdefg",
	} {
		crd := objects(t, render(t, enabled(), Options{Version: version}).YAML())[0]
		require.Equal(t, "cilium-network-driver-"+want, crd.GetLabels()["helm.sh/chart"])
	}
}
