// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diff

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/cli-runtime/pkg/resource"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Input is what the files have.
type Input struct {
	Networks []*unstructured.Unstructured
	// Skipped counts the other objects by their kind.
	Skipped map[string]int
}

// ReadInput reads files, directories and, for the name "-", stdin, as kubectl does.
func ReadInput(names []string, recursive bool, stdin io.Reader) (*Input, error) {
	builder := resource.NewLocalBuilder().Unstructured().Flatten()
	for _, name := range names {
		if name == "-" {
			builder.Stream(stdin, "standard input")
		} else {
			builder.Path(recursive, name)
		}
	}
	in := &Input{Skipped: map[string]int{}}
	sources := map[string]string{}
	err := builder.Do().Visit(func(info *resource.Info, err error) error {
		if err != nil {
			return err
		}
		object, ok := info.Object.(*unstructured.Unstructured)
		if !ok {
			return fmt.Errorf("%s has an object of the type %T; remove it", info.Source, info.Object)
		}
		switch name := object.GetName(); {
		case !strings.EqualFold(strings.TrimSpace(object.GetKind()), v2alpha1.NetworkKind):
			in.Skipped[object.GetKind()]++
		case object.GroupVersionKind() != v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.NetworkKind):
			return fmt.Errorf("%s: the network %q needs apiVersion: %s and kind: %s", info.Source, name,
				v2alpha1.SchemeGroupVersion, v2alpha1.NetworkKind)
		case name == "":
			return fmt.Errorf("%s has a network without a name; set metadata.name to a string", info.Source)
		case sources[name] != "":
			return fmt.Errorf("the network %q is in %s, and again in %s; remove one", name, sources[name], info.Source)
		default:
			sources[name] = info.Source
			object.SetNamespace("") // Kustomize gives one to the kinds that it does not know.
			in.Networks = append(in.Networks, object)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if len(in.Networks) == 0 {
		return nil, errors.New("the input has no " + v2alpha1.NetworkKind + "; check the path, and add -R for subdirectories")
	}
	slices.SortFunc(in.Networks, func(a, b *unstructured.Unstructured) int {
		return strings.Compare(a.GetName(), b.GetName())
	})
	return in, nil
}
