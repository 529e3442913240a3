// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package classes

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// The chart's policy cilium-network-driver-namespaces refuses a network's class to the namespaces that may not join it.
// Its parameter is a PeerSet with an annotation for each class. A ConfigMap would make the API server cache all
// ConfigMaps. The API server also cannot restart its cache of a built-in kind after the last policy for it has gone, as
// in a rollback.

// selectorsInterval is how soon the parameter returns after someone else has changed it.
const selectorsInterval = time.Minute

// parameterLabel has the parameter's name. The policy selects the parameter by this label.
const parameterLabel = "networkdriver.cilium.io/parameter"

func (c *Controller) reconcileSelectors(ctx context.Context, _ reconcile.Request) (reconcile.Result, error) {
	wanted, err := c.selectors(ctx)
	if err == nil {
		err = c.writeSelectors(ctx, wanted)
	}
	if err != nil {
		return reconcile.Result{}, fmt.Errorf("write the networks' selectors into PeerSet %s: %w", blueprint.SelectorsName, err)
	}
	return reconcile.Result{RequeueAfter: selectorsInterval}, nil
}

// selectors returns the parameter's annotations. It leaves out a network that admits all namespaces, whose class serves
// another network, or whose selector no longer fits.
func (c *Controller) selectors(ctx context.Context) (map[string]string, error) {
	networks := &v2alpha1.CiliumNetworkDriverNetworkList{}
	if err := c.networks.List(ctx, networks, client.UnsafeDisableDeepCopy); err != nil {
		return nil, err
	}
	slices.SortFunc(networks.Items, func(a, b network) int { return strings.Compare(a.Name, b.Name) })
	annotations := map[string]string{}
	room := validation.TotalAnnotationSizeLimitB
	for i := range networks.Items {
		n := &networks.Items[i]
		class := &resourceapi.DeviceClass{}
		terms := termsOf(n.Spec.NamespaceSelector.AsLabelSelector())
		if n.Spec.DeviceClass == nil || terms == "" {
			continue
		}
		key := client.ObjectKey{Name: blueprint.ClassName(n.Name)}
		if err := c.watches.client.Get(ctx, key, class); client.IgnoreNotFound(err) != nil {
			return nil, err
		}
		name := key.Name + "/namespaces"
		if size := len(name) + len(terms); size <= room && networkOf(class) == n.Name {
			annotations[name] = terms
			room = room - size
		}
	}
	return annotations, nil
}

// termsOf writes a selector in a form that CEL can split. No key or value of a label has a space, a colon or a comma.
func termsOf(selector *metav1.LabelSelector) string {
	if selector == nil {
		return ":Exists:" // No namespace has this label.
	}
	var terms []string
	for _, key := range slices.Sorted(maps.Keys(selector.MatchLabels)) {
		terms = append(terms, key+":In:"+selector.MatchLabels[key])
	}
	for _, r := range selector.MatchExpressions {
		terms = append(terms, fmt.Sprintf("%s:%s:%s", r.Key, r.Operator, strings.Join(r.Values, ",")))
	}
	return strings.Join(terms, " ")
}

func (c *Controller) writeSelectors(ctx context.Context, annotations map[string]string) error {
	set := &v2alpha1.CiliumNetworkDriverPeerSet{}
	err := c.watches.mgr.GetAPIReader().Get(ctx, client.ObjectKey{Name: blueprint.SelectorsName}, set)
	if client.IgnoreNotFound(err) != nil {
		return err
	}
	exists := err == nil
	switch {
	case len(annotations) == 0 && exists:
		return client.IgnoreNotFound(c.watches.client.Delete(ctx, set))
	case len(annotations) == 0,
		maps.Equal(set.Annotations, annotations) && set.Labels[parameterLabel] == blueprint.SelectorsName:
		return nil
	}
	set.Name = blueprint.SelectorsName
	set.Annotations = annotations
	set.Spec.Network = "*"
	metav1.SetMetaDataLabel(&set.ObjectMeta, parameterLabel, blueprint.SelectorsName)
	if exists {
		return c.watches.client.Update(ctx, set)
	}
	return c.watches.client.Create(ctx, set)
}
