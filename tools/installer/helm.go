// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package installer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"helm.sh/helm/v4/pkg/action"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/kube"
	"helm.sh/helm/v4/pkg/release"
	"helm.sh/helm/v4/pkg/release/common"
	releasev1 "helm.sh/helm/v4/pkg/release/v1"
	"helm.sh/helm/v4/pkg/storage/driver"
	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/version"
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
		helm.Namespace, helm.DryRunStrategy, helm.WaitStrategy = p.namespace, mode, kube.HookOnlyStrategy
		helm.ResetValues, helm.MaxHistory = true, helmSettings().MaxHistory
		if p.takeOver {
			helm.TakeOwnership, helm.ForceConflicts, helm.ServerSideApply = true, true, "true"
		}
		result, err = helm.RunWithContext(ctx, p.name, chart, p.values)
	} else {
		helm := action.NewInstall(config)
		helm.Namespace, helm.DryRunStrategy, helm.WaitStrategy = p.namespace, mode, kube.HookOnlyStrategy
		helm.ReleaseName, helm.Replace = p.name, true // "helm uninstall --keep-history" leaves the name in use
		helm.TakeOwnership, helm.ForceConflicts = p.takeOver, p.takeOver
		result, err = helm.RunWithContext(ctx, chart, p.values)
	}
	if err != nil {
		return "", fmt.Errorf("release %s in %s: %w", p.name, p.namespace, err)
	}
	return result.(*releasev1.Release).Manifest, nil
}

// chooseRelease sets the release of the plan: the one that the cluster has of this chart, or a new one.
func (c *cluster) chooseRelease(ctx context.Context, p *plan, chart *chartv2.Chart) error {
	releases, err := c.releases()
	if err != nil {
		return err
	}
	agents, err := c.client.AppsV1().DaemonSets(metav1.NamespaceAll).List(ctx,
		metav1.ListOptions{LabelSelector: agentSelector})
	if err != nil {
		return fmt.Errorf("list the DaemonSets: %w", err)
	}
	last, err := driverRelease(releases, agents.Items, chart.Name())
	if err != nil {
		return err
	}
	if last == nil {
		p.name, p.namespace = defaultName, defaultNamespace
		p.notef("Release: installing %s in %s.", p.name, p.namespace)
		return nil
	}
	p.name, p.namespace, p.upgrade = last.Name, last.Namespace, true
	if last.Info.Status.IsPending() || last.Info.Status == common.StatusUninstalling {
		return fmt.Errorf("release %s in %s is %s: wait for the other Helm command, or if it was killed, run "+
			"helm rollback or helm uninstall", p.name, p.namespace, last.Info.Status)
	}
	config, err := c.helm(p.namespace)
	if err != nil {
		return err
	}
	// As with Helm, the values of a failed upgrade do not carry over.
	current := last
	if deployed, err := config.Releases.Deployed(p.name); err == nil {
		current = deployed.(*releasev1.Release)
	} else if !errors.Is(err, driver.ErrNoDeployedReleases) {
		return fmt.Errorf("read release %s in %s: %w", p.name, p.namespace, err)
	}
	p.values = current.Config
	p.notef("Release: upgrading %s in %s from version %s.", p.name, p.namespace, current.Chart.Metadata.Version)
	return checkUpgrade(current.Chart.Metadata.Version, chart.Metadata.Version)
}

// releases returns the last revision of each release in the cluster that is not uninstalled.
func (c *cluster) releases() (releases []*releasev1.Release, _ error) {
	config, err := c.helm(metav1.NamespaceAll)
	if err != nil {
		return nil, err
	}
	list := action.NewList(config)
	list.StateMask = action.ListAll &^ action.ListUninstalled
	found, err := list.Run()
	if err != nil {
		return nil, fmt.Errorf("list the Helm releases: %w", err)
	}
	for _, r := range found {
		releases = append(releases, r.(*releasev1.Release))
	}
	return releases, nil
}

// driverRelease returns the release to upgrade, or nil for a first installation. A cluster can run only one driver.
func driverRelease(releases []*releasev1.Release, agents []appsv1.DaemonSet, chart string) (*releasev1.Release, error) {
	ours := slices.DeleteFunc(slices.Clone(releases), func(r *releasev1.Release) bool { return r.Chart.Name() != chart })
	named := func(name, namespace string) func(*releasev1.Release) bool {
		return func(r *releasev1.Release) bool { return r.Name == name && r.Namespace == namespace }
	}
	if len(agents) > 0 {
		ds := agents[0]
		i := slices.IndexFunc(ours, named(ds.Annotations["meta.helm.sh/release-name"], ds.Namespace))
		if i < 0 || ds.Labels["helm.toolkit.fluxcd.io/name"] != "" {
			return nil, fmt.Errorf("something else manages DaemonSet %s/%s, such as Argo CD, Flux or a parent chart: "+
				"run make push, and upgrade the driver there", ds.Namespace, ds.Name)
		}
		return ours[i], nil
	}
	switch {
	case len(ours) == 1:
		return ours[0], nil
	case len(ours) > 1:
		return nil, fmt.Errorf("the cluster has %d releases of the chart %s: find them with helm list -A, and "+
			"uninstall all but one", len(ours), chart)
	case slices.ContainsFunc(releases, named(defaultName, defaultNamespace)):
		return nil, fmt.Errorf("release %s in %s is of another chart: run make push, and its Helm command with "+
			"another name", defaultName, defaultNamespace)
	}
	return nil, nil
}

// checkUpgrade refuses the changes of version that Documentation/upgrade.md does not allow.
func checkUpgrade(installed, wanted string) error {
	from, err := version.ParseGeneric(installed)
	if err != nil {
		return fmt.Errorf("read the installed version: %w", err)
	}
	to, err := version.ParseGeneric(wanted)
	if err != nil {
		return fmt.Errorf("read the chart's version: %w", err)
	}
	from, to = version.MajorMinor(from.Major(), from.Minor()), version.MajorMinor(to.Major(), to.Minor())
	switch {
	case to.LessThan(from):
		return fmt.Errorf("the cluster has version %s, which is newer than %s: update this checkout, or see "+
			"Documentation/upgrade.md#roll-back", installed, wanted)
	case to.GreaterThan(from.AddMinor(1)) && !to.EqualTo(version.MajorMinor(from.Major()+1, 0)):
		return fmt.Errorf("the cluster has version %s, and an upgrade to %s would skip a release: upgrade by one minor "+
			"release at a time", installed, wanted)
	}
	return nil
}
