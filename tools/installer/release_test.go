// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"testing"

	"github.com/stretchr/testify/require"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	releasev1 "helm.sh/helm/v4/pkg/release/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestDriverRelease(t *testing.T) {
	release := func(name, namespace, chart string) *releasev1.Release {
		return &releasev1.Release{Name: name, Namespace: namespace, Chart: &chartv2.Chart{Metadata: &chartv2.Metadata{Name: chart}}}
	}
	role := func(release, flux string) *rbacv1.ClusterRole {
		return &rbacv1.ClusterRole{ObjectMeta: metav1.ObjectMeta{
			Name: "agents", Annotations: map[string]string{releaseNameKey: release},
			Labels: map[string]string{"helm.toolkit.fluxcd.io/name": flux},
		}}
	}
	type releases = []*releasev1.Release
	ours := release("a", "net", "driver")
	disabled := release("b", "net", "driver")
	parent := release("all", "net", "parent")
	for name, tt := range map[string]struct {
		releases releases
		role     *rbacv1.ClusterRole
		want     *releasev1.Release
		refusal  string
	}{
		"none":                {releases: releases{parent}},
		"disabled":            {releases: releases{parent, disabled}, want: disabled},
		"the one with agents": {releases: releases{disabled, ours}, role: role("a", ""), want: ours},
		"two without agents":  {releases: releases{disabled, ours}, refusal: "2 releases"},
		"Argo CD":             {role: role("", ""), refusal: "something else manages ClusterRole agents"},
		"Flux":                {releases: releases{ours}, role: role("a", "a"), refusal: "something else manages"},
		"parent chart":        {releases: releases{parent}, role: role("all", ""), refusal: "something else manages"},
		"name taken":          {releases: releases{release(defaultName, defaultNamespace, "x")}, refusal: "of another chart"},
	} {
		got, err := driverRelease(tt.releases, tt.role, "driver")
		if tt.refusal != "" {
			require.ErrorContains(t, err, tt.refusal, name)
		} else {
			require.NoError(t, err, name)
			require.Same(t, tt.want, got, name)
		}
	}
}
