// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package definitions

import (
	"context"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/multus"
	"github.com/cilium/networkdriver/internal/multus/convert"
)

type network = v2alpha1.CiliumNetworkDriverNetwork

// state is what the cluster has for one NAD. Its networks may belong to a cache, so copy them before a change.
type state struct {
	key client.ObjectKey
	// template is the template with the NAD's name, or nil.
	template *resourceapi.ResourceClaimTemplate
	networks []network
	// joined are the networks that list the NAD. There are two after an interrupted change.
	joined []*network
}

func readState(ctx context.Context, from client.Reader, key client.ObjectKey) (*state, error) {
	s := &state{key: key, template: &resourceapi.ResourceClaimTemplate{}}
	if err := from.Get(ctx, key, s.template); apierrors.IsNotFound(err) {
		s.template = nil
	} else if err != nil {
		return nil, err
	}
	list := &v2alpha1.CiliumNetworkDriverNetworkList{}
	if err := from.List(ctx, list, client.UnsafeDisableDeepCopy); err != nil {
		return nil, err
	}
	s.networks = list.Items
	for i := range s.networks {
		if n := &s.networks[i]; slices.Contains(usersOf(n), key) {
			s.joined = append(s.joined, n)
		}
	}
	return s, nil
}

func (s *state) isCurrent(d *convert.Definition) bool {
	name := ""
	if len(s.joined) > 0 {
		name = s.joined[0].Name
	}
	return s.template != nil && len(s.joined) <= 1 && (name == "") == (d.Network == nil) &&
		s.template.Annotations[multus.DigestAnnotation] == liveTemplate(d, name).Annotations[multus.DigestAnnotation]
}

// hasLiveObjects is false while someone else's template has the NAD's name, because that template may need the network.
func (s *state) hasLiveObjects() bool {
	if s.template != nil {
		return isLive(s.template)
	}
	return slices.ContainsFunc(s.joined, func(n *network) bool { return isLive(n) })
}

func isLive(object client.Object) bool { return object.GetLabels()[multus.LiveLabel] == "true" }

// usersOf returns the NADs that share a network.
func usersOf(network client.Object) (users []client.ObjectKey) {
	for _, user := range multus.SplitList(network.GetAnnotations()[multus.DefinitionsAnnotation]) {
		namespace, name, _ := strings.Cut(user, "/")
		users = append(users, client.ObjectKey{Namespace: namespace, Name: name})
	}
	return users
}

func othersOf(n *network, nad client.ObjectKey) []client.ObjectKey {
	return slices.DeleteFunc(usersOf(n), func(user client.ObjectKey) bool { return user == nad })
}
