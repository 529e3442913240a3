// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/action"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/release/common"
	releasev1 "helm.sh/helm/v4/pkg/release/v1"
	"helm.sh/helm/v4/pkg/storage/driver"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// This file chooses the release to upgrade. An upgrade gives the release's namespace the driver's ClusterRoles, and any
// tenant can write a release or a DaemonSet of any name. Only a cluster-scoped object can therefore name the release.

const (
	agentRole = "cilium-network-driver"

	releaseNameKey      = "meta.helm.sh/release-name"
	releaseNamespaceKey = "meta.helm.sh/release-namespace"
)

// chooseRelease sets the release of the plan: the one that the cluster has of this chart, or a new one.
func (c *cluster) chooseRelease(ctx context.Context, p *plan, chart *chartv2.Chart) error {
	role, err := c.client.RbacV1().ClusterRoles().Get(ctx, agentRole, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		role = nil
	} else if err != nil {
		return fmt.Errorf("read ClusterRole %s: %w", agentRole, err)
	}
	namespace := defaultNamespace
	if role != nil && role.Annotations[releaseNamespaceKey] != "" {
		namespace = role.Annotations[releaseNamespaceKey]
	}
	releases, err := c.releases(namespace)
	if err != nil {
		return err
	}
	last, err := driverRelease(releases, role, chart.Name())
	if err != nil {
		return err
	}
	if last == nil {
		p.name = defaultName
		p.namespace = defaultNamespace
		p.notef("Release: installing %s in %s.", p.name, p.namespace)
		return nil
	}
	p.name = last.Name
	p.namespace = namespace
	p.upgrade = true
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
	p.span, err = newSpan(current.Chart.Metadata.Version, chart.Metadata.Version)
	return err
}

// releases returns the last revision of each release in a namespace that is not uninstalled.
func (c *cluster) releases(namespace string) (releases []*releasev1.Release, _ error) {
	config, err := c.helm(namespace)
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

// driverRelease returns the release to upgrade, or nil for a first installation. Without the agents' role, the driver
// is not running, and releases are those of the default namespace, which only administrators can write to.
func driverRelease(releases []*releasev1.Release, role *rbacv1.ClusterRole, chart string) (*releasev1.Release, error) {
	ours := slices.DeleteFunc(slices.Clone(releases), func(r *releasev1.Release) bool { return r.Chart.Name() != chart })
	named := func(name string) func(*releasev1.Release) bool {
		return func(r *releasev1.Release) bool { return r.Name == name }
	}
	if role != nil {
		i := slices.IndexFunc(ours, named(role.Annotations[releaseNameKey]))
		if i < 0 || role.Labels["helm.toolkit.fluxcd.io/name"] != "" {
			return nil, fmt.Errorf("something else manages ClusterRole %s, such as Argo CD, Flux or a parent chart: "+
				"run make push, and upgrade the driver there", role.Name)
		}
		return ours[i], nil
	}
	switch {
	case len(ours) == 1:
		return ours[0], nil
	case len(ours) > 1:
		return nil, fmt.Errorf("%s has %d releases of the chart %s: find them with helm list -n %[1]s, and "+
			"uninstall all but one", defaultNamespace, len(ours), chart)
	case slices.ContainsFunc(releases, named(defaultName)):
		return nil, fmt.Errorf("release %s in %s is of another chart: run make push, and its Helm command with "+
			"another name", defaultName, defaultNamespace)
	}
	return nil, nil
}

// reportLookalikes notes the releases and DaemonSets that look like the driver's. It cannot fail, so that a tenant
// cannot block an installation.
func (c *cluster) reportLookalikes(ctx context.Context, p *plan, chart string) {
	found, err := c.otherReleases(p, chart)
	if err != nil {
		p.notef("Warning: cannot look for other releases of the chart: %v", err)
	}
	agents, err := c.client.AppsV1().DaemonSets(metav1.NamespaceAll).List(ctx,
		metav1.ListOptions{LabelSelector: agentSelector})
	if err != nil {
		p.notef("Warning: cannot look for other DaemonSets of the driver: %v", err)
	} else {
		for _, ds := range agents.Items {
			if ds.Namespace != p.namespace {
				found = append(found, fmt.Sprintf("DaemonSet %s/%s", ds.Namespace, ds.Name))
			}
		}
	}
	const shown = 5
	found = slices.Compact(slices.Sorted(slices.Values(found)))
	if len(found) > shown {
		found = append(found[:shown], fmt.Sprintf("%d more", len(found)-shown))
	}
	if len(found) > 0 {
		p.notef("Warning: ignoring what looks like the driver, but does not own ClusterRole %s: %s.", agentRole,
			strings.Join(found, ", "))
	}
}

// otherReleases reads Helm's storage itself, because Helm's list command expects complete releases.
func (c *cluster) otherReleases(p *plan, chart string) (found []string, _ error) {
	config, err := c.helm(metav1.NamespaceAll)
	if err != nil {
		return nil, err
	}
	stored, err := config.Releases.ListReleases()
	for _, revision := range stored {
		r := revision.(*releasev1.Release)
		if r.Chart == nil || r.Info == nil || r.Chart.Name() != chart || r.Name == p.name && r.Namespace == p.namespace {
			continue
		}
		if r.Info.Status != common.StatusSuperseded && r.Info.Status != common.StatusUninstalled {
			found = append(found, fmt.Sprintf("release %.63s in %.63s", r.Name, r.Namespace))
		}
	}
	return found, err
}
