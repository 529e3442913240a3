// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"context"
	"fmt"
	"os"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// saveCiliumsConfigs writes the objects of the CRDs that Cilium has created to a new file in the directory. The API
// server drops the fields that the driver's schemas lack. It returns the file's path, or "" if there is no object.
func (c *cluster) saveCiliumsConfigs(ctx context.Context, crds []string, dir string) (string, error) {
	client, err := dynamic.NewForConfig(c.config)
	if err != nil {
		return "", err
	}
	var items []any
	for _, crd := range crds {
		resource, _, _ := strings.Cut(crd, ".")
		list, err := client.Resource(v2alpha1.SchemeGroupVersion.WithResource(resource)).List(ctx, metav1.ListOptions{})
		if err != nil {
			return "", fmt.Errorf("list %s: %w", crd, err)
		}
		for _, object := range list.Items {
			// Without these, the file can be applied again.
			object.SetResourceVersion("")
			object.SetUID("")
			object.SetManagedFields(nil)
			items = append(items, object.Object)
		}
	}
	if len(items) == 0 {
		return "", nil
	}
	data, err := yaml.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": items})
	if err != nil {
		return "", err
	}
	file, err := os.CreateTemp(dir, "cilium-configs-*.yaml")
	if err != nil {
		return "", err
	}
	if _, err := file.Write(data); err != nil {
		file.Close()
		return "", err
	}
	return file.Name(), file.Close()
}
