// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package crdschema

import (
	"context"
	"encoding/json"
	"fmt"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
)

// Read checks the CRDs once, with a client for any path of the API server.
func Read(ctx context.Context, api rest.Interface) (State, error) {
	types, err := kinds()
	if err != nil {
		return State{}, err
	}
	body, err := api.Get().AbsPath("/apis", Resource.Group, Resource.Version, Resource.Resource).
		Param("labelSelector", VersionLabel+"="+Version).SetHeader("Accept", runtime.ContentTypeJSON).Do(ctx).Raw()
	var list definitionList
	if err == nil {
		err = json.Unmarshal(body, &list)
	}
	if err == nil && list.Kind != "CustomResourceDefinitionList" {
		err = fmt.Errorf("the response has the kind %q", list.Kind)
	}
	if err != nil {
		return State{}, fmt.Errorf("list the driver's CRDs: %w", err)
	}
	seen := &store{types: types, results: map[string]result{}}
	for i := range list.Items {
		seen.check(&list.Items[i])
	}
	return seen.summary(), nil
}
