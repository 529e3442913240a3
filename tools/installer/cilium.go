// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/metadata"

	"github.com/cilium/networkdriver/pkg/k8s/crdschema"
)

// These are the first versions of Cilium that leave the MTU of a pod's other veths alone.
const minCilium18, minCilium19 = "1.18.11", "1.19.5"

// ciliumAgents looks wherever Cilium runs, because the chart knows only its own namespace and kube-system. A tenant can
// imitate Cilium's objects, but cannot run pods on the host network.
func (c *cluster) ciliumAgents(ctx context.Context) ([]appsv1.DaemonSet, error) {
	agents, err := c.client.AppsV1().DaemonSets(metav1.NamespaceAll).List(ctx,
		metav1.ListOptions{LabelSelector: "k8s-app=cilium"})
	if err != nil {
		return nil, fmt.Errorf("list Cilium's DaemonSets: %w", err)
	}
	return slices.DeleteFunc(agents.Items, func(ds appsv1.DaemonSet) bool {
		return !ds.Spec.Template.Spec.HostNetwork || ds.Status.CurrentNumberScheduled == 0
	}), nil
}

// reportOldCilium says nothing of an image whose tag is no version.
func (c *cluster) reportOldCilium(ctx context.Context, p *plan) {
	agents, err := c.ciliumAgents(ctx)
	if err != nil {
		p.notef("Warning: cannot check the version of Cilium: %v", err)
	}
	for _, ds := range agents {
		image, _, _ := strings.Cut(ds.Spec.Template.Spec.Containers[0].Image, "@")
		_, tag, _ := strings.Cut(path.Base(image), ":")
		if before(tag, minCilium18) || before(tag, minCilium19) && !before(tag, "1.19.0") {
			p.notef("Warning: DaemonSet %s/%s runs Cilium %s, which can reset the MTU of bridge ports; upgrade it to %s, %s "+
				"or later. See Documentation/installation/requirements.md#versions-of-cilium.",
				ds.Namespace, ds.Name, tag, minCilium18, minCilium19)
		}
	}
}

func (c *cluster) checkCiliumsDriverIsOff(ctx context.Context) error {
	agents, err := c.ciliumAgents(ctx)
	if err != nil {
		return err
	}
	for _, ds := range agents {
		config, err := c.client.CoreV1().ConfigMaps(ds.Namespace).Get(ctx, "cilium-config", metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("read Cilium's settings: %w", err)
		}
		if err == nil && (config.Data["enable-network-driver"] == "true" || config.Data["enable-cilium-network-driver"] == "true") {
			return fmt.Errorf("ConfigMap %s/cilium-config: Cilium's own network driver is enabled, and two drivers cannot "+
				"share a node; disable one of them", ds.Namespace)
		}
	}
	return nil
}

// ciliumsCRDs returns the names of the driver's CRDs that Cilium has created, as it does from 1.21.
func (c *cluster) ciliumsCRDs(ctx context.Context) (names []string, _ error) {
	client, err := metadata.NewForConfig(c.config)
	if err != nil {
		return nil, err
	}
	crds, err := client.Resource(apiextensionsv1.SchemeGroupVersion.WithResource("customresourcedefinitions")).List(ctx,
		metav1.ListOptions{LabelSelector: fmt.Sprintf("%s,%[1]s!=%s", crdschema.VersionLabel, crdschema.Version)})
	if err != nil {
		return nil, fmt.Errorf("list the CRDs: %w", err)
	}
	for _, crd := range crds.Items {
		if strings.HasPrefix(crd.Name, crdPrefix) {
			names = append(names, crd.Name)
		}
	}
	return names, nil
}
