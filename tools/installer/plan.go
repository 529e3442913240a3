// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"context"
	"errors"
	"fmt"
	"strings"

	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	releaseutil "helm.sh/helm/v4/pkg/release/v1/util"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// crdPrefix starts the names of the driver's CRDs.
const crdPrefix = "ciliumnetworkdriver"

// plan is what Helm is to do.
type plan struct {
	name, namespace string
	// upgrade is true if the release exists.
	upgrade bool
	// span has the releases of an upgrade, and is zero for a first installation.
	span span
	// ciliumsCRDs are those that Cilium has created under the driver's names, and that the release replaces.
	ciliumsCRDs []string
	values      map[string]any
	nodes       []corev1.Node
	// notes explain the plan to the user.
	notes []string
}

func (p *plan) notef(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

func (p *plan) takesOver() bool { return len(p.ciliumsCRDs) > 0 }

// plan decides what to do. It changes nothing.
func (c *cluster) plan(ctx context.Context, chart *chartv2.Chart, o Options) (*plan, error) {
	nodes, err := c.client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the nodes: %w", err)
	}
	p := &plan{nodes: nodes.Items}
	if err := c.chooseRelease(ctx, p, chart); err != nil {
		return nil, err
	}
	if err := p.chooseValues(chart, o); err != nil {
		return nil, err
	}
	p.ciliumsCRDs, err = c.ciliumsCRDs(ctx)
	if err != nil {
		return nil, err
	} else if p.takesOver() {
		p.notef("CRDs: replacing the schemas of Cilium's own network driver; " +
			"see Documentation/installation/beside-cilium.md#shared-crds.")
		return p, c.checkCiliumsDriverIsOff(ctx)
	}
	return p, nil
}

// check lets Helm try the plan in a dry run, and checks the nodes that would get an agent.
func (c *cluster) check(ctx context.Context, p *plan, o Options) error {
	c.reportLookalikes(ctx, p, o.Chart.Name())
	c.reportOldCilium(ctx, p)
	manifest, err := c.runHelm(ctx, o.Chart, p, dryRun)
	if err != nil {
		return err
	}
	agents, hasCRDs, err := readManifest(manifest)
	if err != nil {
		return err
	}
	if !hasCRDs {
		p.notef("Warning: the release does not manage the driver's CRDs. Keep them current with: " +
			"kubectl apply --server-side --force-conflicts -f api/crds")
	}
	warnings, err := checkNodes(p.nodes, agents.Spec.Template.Spec, o.Architectures)
	p.notes = append(p.notes, warnings...)
	return err
}

// readManifest returns the agents' DaemonSet, and whether the manifest has a CRD of the driver.
func readManifest(manifest string) (agents *appsv1.DaemonSet, hasCRDs bool, _ error) {
	for _, document := range releaseutil.SplitManifests(manifest) {
		var object metav1.PartialObjectMetadata
		if err := yaml.Unmarshal([]byte(document), &object); err != nil {
			return nil, false, fmt.Errorf("read the chart's output: %w", err)
		}
		switch object.Kind {
		case "CustomResourceDefinition":
			hasCRDs = hasCRDs || strings.HasPrefix(object.Name, crdPrefix)
		case "DaemonSet":
			if err := yaml.Unmarshal([]byte(document), &agents); err != nil {
				return nil, false, fmt.Errorf("read the chart's DaemonSet: %w", err)
			}
		}
	}
	if agents == nil {
		return nil, false, errors.New("the chart's output has no DaemonSet")
	}
	return agents, hasCRDs, nil
}
