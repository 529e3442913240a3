// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkreport

import (
	"context"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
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

	survey *survey
}

// Unread lists what could not be read so far. Some of the objects are read only when a pod needs them.
func (o *Overview) Unread() []string { return o.survey.unread }

// ReadOverview makes the requests of [ReadList]. For one namespace, it does not judge the networks' nodes.
// isAgentMissing overrules the last status of an agent.
func ReadOverview(ctx context.Context, read *reader.Reader, scope Scope, isAgentMissing func(node string) bool,
) (*Overview, error) {
	var claims []*resourceapi.ResourceClaim
	s := &survey{Scope: scope, read: read, mode: listAll, onClaim: func(claim *resourceapi.ResourceClaim) {
		claim.ManagedFields = nil
		claims = append(claims, claim)
	}}
	if err := s.readNetworks(ctx); err != nil {
		return nil, err
	}
	if s.hidden == nil {
		s.readConfigs(ctx)
	}
	for node, config := range s.configs {
		if isAgentMissing(node) {
			markAgentGone(config)
		}
	}
	if scope.AllNamespaces {
		s.judgeNetworks(ctx)
	}
	s.readPods(ctx)
	if s.hidden != nil && s.AllNamespaces { // Such a caller gets the status of the cluster, and not that of a tenant.
		s.unread = append(s.unread, "the networks: "+s.hidden.Error())
	}
	o := &Overview{Networks: s.descriptions(), AllNamespaces: s.AllNamespaces, Outage: s.outage, survey: s}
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

// markAgentGone corrects the copy of a config as the operator would, so that no verdict counts on its agent.
func markAgentGone(config *nodeConfig) {
	ready := meta.FindStatusCondition(config.Status.Conditions, v2alpha1.ConditionReady)
	if ready != nil && ready.Status == metav1.ConditionTrue {
		ready.Status = metav1.ConditionUnknown
		ready.Reason = "AgentGone"
		ready.Message = "the node has no pod of the agent"
	}
}
