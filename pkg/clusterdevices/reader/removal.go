// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package reader

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Cilium's chart with the driver in it leaves these marks on the CRDs, which outlast it.
const (
	insideLabel = "networkdriver.cilium.io/inside"
	// chartAnnotation has the chart's name and version, as arguments of Helm.
	chartAnnotation = "networkdriver.cilium.io/chart"
)

// agentRole exists as long as the driver is installed, in either form.
const agentRole = "cilium-network-driver"

// Removal reports a driver that Cilium's release has lost. No agent is left to say so, and the NodeConfigs keep their
// last status. The result is zero for a caller who may not get ClusterRoles and CRDs.
func (r *Reader) Removal(ctx context.Context) advice.Advice {
	if _, err := r.Kube.RbacV1().ClusterRoles().Get(ctx, agentRole, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		return advice.Advice{}
	}
	body, err := r.Kube.Discovery().RESTClient().Get().SetHeader("Accept", "application/json").
		AbsPath("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", v2alpha1.NodeConfigResource+"."+v2alpha1.GroupName).
		DoRaw(ctx)
	var crd metav1.PartialObjectMetadata
	if err != nil || json.Unmarshal(body, &crd) != nil || crd.Labels[insideLabel] == "" {
		return advice.Advice{}
	}
	removal := advice.Advice{
		Cause: "Cilium's pods no longer have the driver, because of an upgrade to Cilium's own chart, such as " +
			`"cilium upgrade", or because networkDriver.enabled is false`,
		Fix: `install the chart of "make push-cilium" again with networkDriver.enabled=true, where you define Cilium's release`,
	}
	// Argo CD has no release, and a wrapper chart is not the pushed one.
	if release, chart := crd.Annotations["meta.helm.sh/release-name"], crd.Annotations[chartAnnotation]; release != "" && chart != "" {
		removal.Fix = fmt.Sprintf("run: helm upgrade %s %s -n %s --reset-then-reuse-values --set networkDriver.enabled=true",
			release, chart, cmp.Or(crd.Annotations["meta.helm.sh/release-namespace"], metav1.NamespaceSystem))
	}
	return removal
}
