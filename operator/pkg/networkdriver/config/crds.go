// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package config

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/util/pause"
)

// waitServed blocks until the API server serves all resources that the operator needs, or ctx is canceled.
func (o *operator) waitServed(ctx context.Context, health cell.Health) (definitions, error) {
	client, err := discovery.NewDiscoveryClientForConfig(o.client)
	if err != nil {
		return definitions{}, fmt.Errorf("discovery client: %w", err)
	}
	logged := ""
	for {
		var found definitions
		err := served(client)
		if err == nil {
			found, err = readDefinitions(ctx, o.client)
		}
		if err == nil {
			if logged != "" {
				o.Logger.Info("The Kubernetes API now serves all required resources")
			}
			return found, nil
		}
		if ctx.Err() != nil {
			return definitions{}, ctx.Err()
		}
		health.Degraded("Waiting for the Kubernetes API", err)
		o.setNotReady(err.Error())
		level := slog.LevelDebug
		if logged != err.Error() {
			logged, level = err.Error(), slog.LevelWarn
		}
		o.Logger.Log(ctx, level, "Waiting for the Kubernetes API", "error", err)
		if !pause.For(ctx, servedInterval) {
			return definitions{}, ctx.Err()
		}
	}
}

// definition identifies a CustomResourceDefinition. Deleting a CRD deletes all its objects, but that does not mean that
// the nodes or the configuration that they described are gone.
type definition struct {
	uid     types.UID
	created time.Time
}

// definitions identifies the CRDs of the objects from which node configs are created.
type definitions struct{ nodes, clusterConfigs definition }

var definitionResource = schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"}

// readDefinitions reads the CRDs from the API server. It returns an error if one is being deleted.
func readDefinitions(ctx context.Context, config *rest.Config) (found definitions, err error) {
	client, err := metadata.NewForConfig(config)
	if err != nil {
		return definitions{}, fmt.Errorf("metadata client: %w", err)
	}
	if found.nodes, err = readDefinition(ctx, client, v2alpha1.CiliumNodeResource); err != nil {
		return definitions{}, err
	}
	found.clusterConfigs, err = readDefinition(ctx, client, v2alpha1.ClusterConfigResource)
	return found, err
}

func readDefinition(ctx context.Context, client metadata.Interface, resource string) (definition, error) {
	name := resource + "." + v2alpha1.GroupName
	object, err := client.Resource(definitionResource).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return definition{}, notInstalled(resource)
	case err != nil:
		return definition{}, fmt.Errorf("read the CustomResourceDefinition %s: %w", name, err)
	case object.DeletionTimestamp != nil:
		return definition{}, fmt.Errorf("the CustomResourceDefinition %s is being deleted; node configs stay as they are until it is installed again", name)
	}
	return definition{uid: object.UID, created: object.CreationTimestamp.Time}, nil
}

func notInstalled(resource string) error {
	return fmt.Errorf("waiting for the CustomResourceDefinition %s.%s to be installed", resource, v2alpha1.GroupName)
}

// served returns an error that names the first required resource that the API server does not serve, or nil.
func served(client discovery.ServerResourcesInterface) error {
	for _, want := range []struct{ version, resource string }{
		{v2alpha1.SchemeGroupVersion.String(), v2alpha1.ClusterConfigResource},
		{v2alpha1.SchemeGroupVersion.String(), v2alpha1.NodeConfigResource},
		{v2alpha1.CiliumNodeGroupVersion.String(), v2alpha1.CiliumNodeResource},
	} {
		list, err := client.ServerResourcesForGroupVersion(want.version)
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("discover the resources of %s: %w", want.version, err)
		}
		found := false
		if err == nil {
			for _, resource := range list.APIResources {
				found = found || resource.Name == want.resource
			}
		}
		if !found {
			return notInstalled(want.resource)
		}
	}
	return nil
}
