// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"context"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/k8s/crdschema"
)

// needs returns an error unless the API server serves all resources that the operator needs.
func (o *operator) needs(ctx context.Context) error {
	err := runner.Served(o.client,
		v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.ClusterConfigResource),
		v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.NodeConfigResource),
		v2alpha1.CiliumNodeGroupVersion.WithResource(v2alpha1.CiliumNodeResource))(ctx)
	if err == nil {
		o.definitions, err = readDefinitions(ctx, o.client)
	}
	if err != nil {
		o.setNotReady(err.Error())
	}
	return err
}

// definition identifies a CustomResourceDefinition. Deleting a CRD deletes all its objects, but that does not mean that
// the nodes or the configuration that they described are gone.
type definition struct {
	uid     types.UID
	created time.Time
}

// definitions identifies the CRDs of the objects from which node configs are created.
type definitions struct{ nodes, clusterConfigs definition }

// readDefinitions reads the CRDs from the API server. It returns an error if one is being deleted.
func readDefinitions(ctx context.Context, config *rest.Config) (found definitions, err error) {
	client, err := metadata.NewForConfig(config)
	if err != nil {
		return definitions{}, fmt.Errorf("metadata client: %w", err)
	}
	found.nodes, err = readDefinition(ctx, client, v2alpha1.CiliumNodeResource)
	if err != nil {
		return definitions{}, err
	}
	found.clusterConfigs, err = readDefinition(ctx, client, v2alpha1.ClusterConfigResource)
	return found, err
}

func readDefinition(ctx context.Context, client metadata.Interface, resource string) (definition, error) {
	name := resource + "." + v2alpha1.GroupName
	object, err := client.Resource(crdschema.Resource).Get(ctx, name, metav1.GetOptions{})
	switch {
	case err != nil:
		return definition{}, fmt.Errorf("read the CustomResourceDefinition %s: %w", name, err)
	case object.DeletionTimestamp != nil:
		return definition{}, fmt.Errorf("the CustomResourceDefinition %s is being deleted; node configs stay as they are until it is installed again", name)
	}
	return definition{uid: object.UID, created: object.CreationTimestamp.Time}, nil
}
