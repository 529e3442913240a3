// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkreport

import (
	"cmp"
	"context"
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// Preview describes some networks as if the cluster had other specs for them.
type Preview struct {
	// Networks has a description for each name.
	Networks map[string]*Description
	Unread   []string
}

// ReadPreview judges the nodes and the pods of all namespaces by these networks, which need not exist. foresee returns
// a NodeConfig as it would be with them, and may be nil. A node that lacks a network's wish is missing from its
// description.
func ReadPreview(ctx context.Context, read *reader.Reader, driver string, networks []*network,
	foresee func(*nodeConfig) *nodeConfig,
) (*Preview, error) {
	s := &survey{
		Scope: Scope{AllNamespaces: true, Driver: driver}, read: read,
		mode: previewAssumed, assumed: map[string]*network{}, foresee: foresee,
	}
	for _, n := range networks {
		s.assumed[n.Name] = n
	}
	if err := s.run(ctx); err != nil {
		return nil, err
	}
	if s.hidden != nil {
		return nil, s.hidden
	}
	p := &Preview{Networks: map[string]*Description{}, Unread: s.unread}
	for _, d := range s.descriptions() {
		p.Networks[d.Name] = d
	}
	return p, nil
}

// replaceClasses does to the classes of the assumed networks what the operator would do.
func (s *survey) replaceClasses() {
	for name, n := range s.assumed {
		present := s.networks[name].present
		if n.Spec.DeviceClass == nil && (present == nil || present.Spec.DeviceClass == nil) {
			continue
		}
		driver := s.drivers[0]
		if i := slices.IndexFunc(s.classes, func(c *resourceapi.DeviceClass) bool {
			return c.Name == blueprint.ClassName(name)
		}); i >= 0 {
			if config := s.classes[i].Spec.Config; len(config) > 0 && config[0].Opaque != nil {
				driver = config[0].Opaque.Driver
			}
			s.classes = slices.Delete(s.classes, i, i+1)
		}
		if n.Spec.DeviceClass != nil {
			s.classes = append(s.classes, blueprint.AccessOf(n, driver).Class())
		}
	}
	slices.SortFunc(s.classes, func(a, b *resourceapi.DeviceClass) int { return cmp.Compare(a.Name, b.Name) })
}
