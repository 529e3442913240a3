// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkreport

import (
	"context"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Overview has the networks of a [List] with the objects from which they come, so that no caller reads those again.
type Overview struct {
	// Networks are sorted. Each has only those nodes that have trouble or a warning.
	Networks []*Description
	Objects  diagnosis.Snapshot
	// AllNamespaces is false if the overview has only the claims of the caller's namespace.
	AllNamespaces bool
	// Outage concerns all networks.
	Outage advice.Advice
	Unread []string
}

// ReadOverview makes the requests of [ReadList]. For one namespace, it does not judge the networks' nodes.
func ReadOverview(ctx context.Context, read *reader.Reader, scope Scope) (*Overview, error) {
	var claims []*resourceapi.ResourceClaim
	s := &survey{Scope: scope, read: read, onClaim: func(claim *resourceapi.ResourceClaim) {
		claim.ManagedFields = nil
		claims = append(claims, claim)
	}}
	if err := s.readNetworks(ctx); err != nil {
		return nil, err
	}
	if s.hidden == nil {
		s.readConfigs(ctx)
	}
	if scope.AllNamespaces {
		s.judgeNetworks(ctx)
	}
	s.readPods(ctx)
	o := &Overview{Networks: s.descriptions(), AllNamespaces: s.AllNamespaces, Outage: s.outage, Unread: s.unread}
	o.Objects = diagnosis.Snapshot{
		Drivers: s.drivers, Configs: s.configs, Classes: s.classes, Claims: claims, Cluster: s.cluster,
	}
	if s.hidden == nil {
		o.Objects.Networks = map[string]*network{}
		for name, e := range s.networks {
			o.Objects.Networks[name] = e.object
		}
	}
	return o, nil
}
