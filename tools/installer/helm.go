// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"context"
	"fmt"
	"log/slog"
	"os"

	"helm.sh/helm/v4/pkg/action"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/kube"
	"helm.sh/helm/v4/pkg/release"
	releasev1 "helm.sh/helm/v4/pkg/release/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The release of a first installation, as the manual names it.
const (
	defaultName      = "network-driver"
	defaultNamespace = metav1.NamespaceSystem
)

const (
	dryRun = action.DryRunServer
	apply  = action.DryRunNone
)

// Helm's default is the program's name. Under another field manager, a later "helm upgrade" would fail with conflicts.
func init() { kube.ManagedFieldsManager = "helm" }

// helm returns Helm's configuration for a namespace, or for all namespaces.
func (c *cluster) helm(namespace string) (*action.Configuration, error) {
	settings := helmSettings()
	settings.KubeContext = c.context
	settings.SetNamespace(namespace)
	// Helm logs the errors that it also returns.
	config := action.NewConfiguration(action.ConfigurationSetLogger(slog.DiscardHandler))
	return config, config.Init(settings.RESTClientGetter(), namespace, os.Getenv("HELM_DRIVER"))
}

// runHelm installs or upgrades the release, and returns its manifest.
func (c *cluster) runHelm(ctx context.Context, chart *chartv2.Chart, p *plan, mode action.DryRunStrategy,
) (string, error) {
	config, err := c.helm(p.namespace)
	if err != nil {
		return "", err
	}
	var result release.Releaser
	if p.upgrade {
		helm := action.NewUpgrade(config)
		helm.Namespace = p.namespace
		helm.DryRunStrategy = mode
		helm.WaitStrategy = kube.HookOnlyStrategy
		helm.ResetValues = true
		helm.MaxHistory = helmSettings().MaxHistory
		if p.takesOver() {
			helm.TakeOwnership = true
			helm.ForceConflicts = true
			helm.ServerSideApply = "true"
		}
		result, err = helm.RunWithContext(ctx, p.name, chart, p.values)
	} else {
		helm := action.NewInstall(config)
		helm.Namespace = p.namespace
		helm.DryRunStrategy = mode
		helm.WaitStrategy = kube.HookOnlyStrategy
		helm.ReleaseName = p.name
		helm.Replace = true // "helm uninstall --keep-history" leaves the name in use
		helm.TakeOwnership = p.takesOver()
		helm.ForceConflicts = p.takesOver()
		result, err = helm.RunWithContext(ctx, chart, p.values)
	}
	if err != nil {
		return "", fmt.Errorf("release %s in %s: %w", p.name, p.namespace, err)
	}
	return result.(*releasev1.Release).Manifest, nil
}
