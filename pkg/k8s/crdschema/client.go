// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package crdschema

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/pkg/k8s/client"
)

// Resource identifies CustomResourceDefinitions.
var Resource = schema.GroupVersionResource{
	Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions",
}

// definition is what the check needs of a CRD. The complete type would add its code to the memory of every agent.
type definition struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Group string `json:"group"`
		Names struct {
			Kind   string `json:"kind"`
			Plural string `json:"plural"`
		} `json:"names"`
		Versions []struct {
			Name   string `json:"name"`
			Served bool   `json:"served"`
			Schema struct {
				OpenAPIV3Schema *fieldSchema `json:"openAPIV3Schema"`
			} `json:"schema"`
		} `json:"versions"`
	} `json:"spec"`
}

type fieldSchema struct {
	Properties            map[string]*fieldSchema `json:"properties"`
	Items                 *fieldSchema            `json:"items"`
	AdditionalProperties  *fieldSchema            `json:"additionalProperties"`
	PreserveUnknownFields bool                    `json:"x-kubernetes-preserve-unknown-fields"`
}

type definitionList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`
	Items           []definition `json:"items"`
}

// DeepCopyObject implements [runtime.Object]. A shallow copy is enough, because nothing modifies a definition.
func (d *definition) DeepCopyObject() runtime.Object { return new(*d) }

// DeepCopyObject implements [runtime.Object].
func (l *definitionList) DeepCopyObject() runtime.Object {
	return &definitionList{TypeMeta: l.TypeMeta, ListMeta: l.ListMeta, Items: slices.Clone(l.Items)}
}

// newListWatcher reads only the CRDs with the driver's label, so the load does not grow with the cluster's CRDs.
func newListWatcher(config *rest.Config) (client.ListWatcher, error) {
	version := Resource.GroupVersion()
	scheme := runtime.NewScheme()
	scheme.AddKnownTypeWithName(version.WithKind("CustomResourceDefinition"), &definition{})
	scheme.AddKnownTypeWithName(version.WithKind("CustomResourceDefinitionList"), &definitionList{})
	metav1.AddToGroupVersion(scheme, version)
	config = rest.CopyConfig(config)
	config.APIPath = "/apis"
	config.GroupVersion = &version
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.ContentType = runtime.ContentTypeJSON
	config.AcceptContentTypes = runtime.ContentTypeJSON
	api, err := rest.RESTClientFor(config)
	if err != nil {
		return client.ListWatcher{}, fmt.Errorf("create the client for CRDs: %w", err)
	}
	request := func(options metav1.ListOptions) *rest.Request {
		options.LabelSelector = VersionLabel + "=" + Version
		return api.Get().Resource(Resource.Resource).VersionedParams(&options, runtime.NewParameterCodec(scheme))
	}
	return client.ListWatcher{
		List: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			list := &definitionList{}
			return list, request(options).Do(ctx).Into(list)
		},
		Watch: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			options.Watch = true
			return request(options).Watch(ctx)
		},
	}, nil
}
