// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diff

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/resource"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

// Input is what the files have.
type Input struct {
	Networks []*unstructured.Unstructured
	// Skipped counts the other objects by their kind.
	Skipped map[string]int

	// The namespaces and the classes are not compared, but they would be applied with the networks.
	namespaces map[string]labels.Set
	classes    []*resourceapi.DeviceClass
	// sources has the file of each network.
	sources map[string]string
}

// ReadInput reads files, directories and, for the name "-", stdin. It takes the same files and the same values as
// kubectl. It refuses a file of which kubectl would silently drop a part.
func ReadInput(names []string, recursive bool, stdin io.Reader) (*Input, error) {
	in := &Input{Skipped: map[string]int{}, namespaces: map[string]labels.Set{}, sources: map[string]string{}}
	for _, name := range names {
		var err error
		if name == "-" {
			err = in.read("standard input", stdin)
		} else {
			err = in.readPath(name, recursive)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(in.Networks) == 0 {
		return nil, errors.New("the input has no " + v2alpha1.NetworkKind + "; check the path, and add -R for subdirectories")
	}
	slices.SortFunc(in.Networks, func(a, b *unstructured.Unstructured) int {
		return strings.Compare(a.GetName(), b.GetName())
	})
	return in, nil
}

func (in *Input) readPath(root string, recursive bool) error {
	visitors, err := resource.ExpandPathsToFileVisitors(nil, root, recursive, resource.FileExtensions, nil)
	if err != nil {
		return err
	}
	for _, visitor := range visitors {
		path := visitor.(*resource.FileVisitor).Path
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := in.read(path, bytes.NewReader(data)); err != nil {
			return err
		}
	}
	return nil
}

// read checks a file with the converter's reader, whose scalars are text, and then decodes it as kubectl does.
func (in *Input) read(source string, from io.Reader) error {
	data, err := io.ReadAll(from)
	if err != nil {
		return fmt.Errorf("%s: %w", source, err)
	}
	text, checked, err := manifest.Parse(source, data)
	if err != nil {
		return err
	}
	for _, object := range checked {
		if object.Invalid != nil {
			return fmt.Errorf("%s: %w", source, object.Invalid.Err)
		}
	}
	infos, err := resource.NewLocalBuilder().Unstructured().Flatten().Stream(bytes.NewReader(text), source).Do().Infos()
	if err != nil {
		return err
	}
	if len(infos) < len(checked) {
		return fmt.Errorf(`%s has %d objects, but kubectl reads only %d; put each "---" on a line of its own`,
			source, len(checked), len(infos))
	}
	for _, info := range infos {
		object, ok := info.Object.(*unstructured.Unstructured)
		if !ok {
			return fmt.Errorf("%s has an object of the type %T; remove it", source, info.Object)
		}
		if err := in.add(source, object); err != nil {
			return err
		}
	}
	return nil
}

func (in *Input) add(source string, object *unstructured.Unstructured) error {
	name := object.GetName()
	kind := meantKind(object.GroupVersionKind())
	switch {
	case kind != "" && object.GroupVersionKind() != v2alpha1.SchemeGroupVersion.WithKind(kind):
		return fmt.Errorf("%s: %.64q has the kind %.64q in %.64q, but needs apiVersion: %s and kind: %s", source, name,
			object.GetKind(), object.GetAPIVersion(), v2alpha1.SchemeGroupVersion, kind)
	case kind != v2alpha1.NetworkKind:
		in.skip(object)
	case name == "":
		return fmt.Errorf("%s has a network without a name; set metadata.name to a string", source)
	case in.sources[name] != "":
		return fmt.Errorf("the network %q is in %s, and again in %s; remove one", name, in.sources[name], source)
	default:
		in.sources[name] = source
		object.SetNamespace("") // Kustomize gives one to the kinds that it does not know.
		in.Networks = append(in.Networks, object)
	}
	return nil
}

func (in *Input) skip(object *unstructured.Unstructured) {
	in.Skipped[object.GetKind()]++
	switch object.GroupVersionKind() {
	case corev1.SchemeGroupVersion.WithKind("Namespace"):
		name := object.GetName()
		in.namespaces[name] = labels.Merge(object.GetLabels(), labels.Set{corev1.LabelMetadataName: name})
	case resourceapi.SchemeGroupVersion.WithKind("DeviceClass"):
		class := &resourceapi.DeviceClass{}
		if runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, class) == nil {
			in.classes = append(in.classes, class)
		}
	}
}
