// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/l2segment"
	"github.com/cilium/networkdriver/internal/multus"
	"github.com/cilium/networkdriver/operator/internal/nodeconfigs"
)

// namePrefix starts the names of the networks that the operator creates.
const namePrefix = "nad-"

type networkSpec = v2alpha1.CiliumNetworkDriverNetworkSpec

// chooseNetwork returns the network that a NAD is to join, with the wanted settings. It prefers an equal network, so
// that copies of a NAD share their addresses. Otherwise it changes the NAD's present network if it can, because a new
// one would conflict with the addresses that pods still hold.
func (r *reconciler) chooseNetwork(ctx context.Context, now *state, wanted *networkSpec) (*network, error) {
	chosen := &network{ObjectMeta: metav1.ObjectMeta{Name: now.freeName()}, Spec: *wanted.DeepCopy()}
	metav1.SetMetaDataAnnotation(&chosen.ObjectMeta, multus.DefinitionsAnnotation, now.key.String())
	// The answer has the API server's defaults, as the stored networks do.
	defaulted := chosen.DeepCopy()
	if err := r.writer.Create(ctx, defaulted, client.DryRunAll); err != nil {
		return nil, fmt.Errorf("create its network: %w", err)
	}
	for i := range now.networks {
		n := &now.networks[i]
		if len(wanted.Subnets) > 0 && len(usersOf(n)) > 0 && sameSettings(n.Spec, defaulted.Spec) {
			return n.DeepCopy(), nil
		}
	}
	if len(now.joined) > 0 && r.allWant(ctx, othersOf(now.joined[0], now.key), wanted) {
		present := now.joined[0].DeepCopy()
		chosen.ObjectMeta, chosen.Spec.NamespaceSelector = present.ObjectMeta, present.Spec.NamespaceSelector
		if old, next := present.Spec.Policy, chosen.Spec.Policy; old != nil && next != nil {
			next.Attachments = sets.List(sets.New(old.Attachments...).Insert(next.Attachments...))
		}
	}
	return chosen, r.checkOverlap(ctx, chosen, now.networks)
}

// checkPolicy refuses a change that would end or weaken the enforcement of policies, which an administrator or
// kubectl ndev convert may have turned on. wanted is nil if the NAD needs no network.
func (s *state) checkPolicy(wanted *networkSpec) error {
	mode := ""
	if wanted != nil && wanted.Policy != nil {
		mode = wanted.Policy.Mode
	}
	for _, n := range s.joined {
		if p := n.Spec.Policy; p != nil && (mode == "" || p.Mode == v2alpha1.PolicyStrict && mode != p.Mode) {
			return fmt.Errorf("its network enforces policies; add the annotation %s=%s, or ask an administrator to "+
				"change the network's spec.policy", multus.PolicyAnnotation, cmp.Or(p.Mode, v2alpha1.PolicyBestEffort))
		}
	}
	return nil
}

// freeName returns a name that reveals nothing about the NAD. A recreated NAD gets the same name, and so the addresses
// of its running pods stay valid.
func (s *state) freeName() string {
	for name := s.key.String(); ; {
		name = namePrefix + digest(name)
		if !slices.ContainsFunc(s.networks, func(n network) bool { return n.Name == name }) {
			return name
		}
	}
}

func sameSettings(a, b networkSpec) bool {
	a.NamespaceSelector, b.NamespaceSelector = nil, nil
	return equality.Semantic.DeepEqual(a, b)
}

// allWant reports whether all of the NADs ask for these settings.
func (r *reconciler) allWant(ctx context.Context, nads []client.ObjectKey, wanted *networkSpec) bool {
	return !slices.ContainsFunc(nads, func(key client.ObjectKey) bool {
		s, err := r.read(ctx, key)
		if s == nil || err != nil {
			return true
		}
		d, err := r.convert(s)
		return err != nil || d.Network == nil || !sameSettings(*d.Network, *wanted)
	})
}

// checkOverlap refuses a network that would conflict with another one. In a conflict the older network wins, so a
// tenant could otherwise disable a newer network by editing a NAD. The error does not name that network.
func (r *reconciler) checkOverlap(ctx context.Context, n *network, all []network) error {
	nodes, segments := &nodeconfigs.List{}, l2segment.NewTable()
	if err := r.nodeConfigs.List(ctx, nodes, client.UnsafeDisableDeepCopy); err != nil {
		return err
	}
	for i := range nodes.Items {
		pfs := map[string][]string{}
		for _, pool := range nodes.Items[i].Status.Pools {
			pfs[pool.Name] = pool.PFs
		}
		segments.Set(nodes.Items[i].Name, pfs)
	}
	if n.HasOverlap(all, segments.Between) {
		return errors.New("its addresses overlap with those of another network on the same L2 segment; " +
			"use a separate range, or give all NetworkAttachmentDefinitions with this range the same settings")
	}
	return nil
}

// leaveNetworks takes the NAD out of those of its networks that match.
func (r *reconciler) leaveNetworks(ctx context.Context, now *state, match func(*network) bool) (err error) {
	for _, n := range now.joined {
		if match(n) {
			err = errors.Join(err, r.writeNetwork(ctx, n.DeepCopy(), othersOf(n, now.key)))
		}
	}
	return err
}

// writeNetwork stores a network for exactly these NADs, or deletes it if there are none.
func (r *reconciler) writeNetwork(ctx context.Context, n *network, users []client.ObjectKey) error {
	if len(users) == 0 {
		return client.IgnoreNotFound(r.writer.Delete(ctx, n, client.Preconditions{ResourceVersion: &n.ResourceVersion}))
	}
	var names []string
	var namespaces []v2alpha1.LabelValue
	isGlobal := !r.Isolation
	for _, user := range users {
		names, namespaces = append(names, user.String()), append(namespaces, v2alpha1.LabelValue(user.Namespace))
		isGlobal = isGlobal || user.Namespace == metav1.NamespaceDefault
	}
	slices.Sort(names)
	slices.Sort(namespaces)
	// A network that the administrator has applied for all namespaces stays open to them.
	wasOpened := !strings.HasPrefix(n.Name, namePrefix) &&
		equality.Semantic.DeepEqual(n.Spec.NamespaceSelector, &v2alpha1.LabelSelector{})
	if n.Spec.NamespaceSelector = (&v2alpha1.LabelSelector{}); !isGlobal && !wasOpened {
		n.Spec.NamespaceSelector.MatchExpressions = []v2alpha1.LabelSelectorRequirement{{
			Key: corev1.LabelMetadataName, Operator: metav1.LabelSelectorOpIn, Values: slices.Compact(namespaces),
		}}
	}
	metav1.SetMetaDataLabel(&n.ObjectMeta, multus.LiveLabel, "true")
	metav1.SetMetaDataAnnotation(&n.ObjectMeta, multus.DefinitionsAnnotation, strings.Join(names, ","))
	if n.UID == "" {
		return r.writer.Create(ctx, n)
	}
	return r.writer.Update(ctx, n)
}
