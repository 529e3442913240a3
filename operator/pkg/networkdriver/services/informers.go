// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
)

// observe sets an informer's transform, and calls changed with both the old and the new state of each changed object.
func observe[T metav1.Object](informer cache.SharedIndexInformer, strip cache.TransformFunc, changed func(T)) error {
	if err := informer.SetTransform(strip); err != nil {
		return err
	}
	notify := func(obj any) {
		if object, ok := lastState[T](obj); ok {
			changed(object)
		}
	}
	_, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    notify,
		UpdateFunc: func(before, after any) { notify(before); notify(after) },
		DeleteFunc: notify,
	})
	return err
}

// lastState returns the object of an informer event, even if the informer missed the object's deletion.
func lastState[T metav1.Object](obj any) (T, bool) {
	if missed, ok := obj.(cache.DeletedFinalStateUnknown); ok {
		obj = missed.Obj
	}
	object, ok := obj.(T)
	return object, ok
}

// indexed returns the cached objects that have the value in an index.
func indexed[T metav1.Object](informer cache.SharedIndexInformer, index, value string) []T {
	found, _ := informer.GetIndexer().ByIndex(index, value) // ByIndex fails only for an index that does not exist.
	objects := make([]T, len(found))
	for i, obj := range found {
		objects[i] = obj.(T)
	}
	return objects
}

// identity returns the metadata that an informer needs.
func identity(o metav1.Object) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Namespace: o.GetNamespace(), Name: o.GetName(), UID: o.GetUID(), ResourceVersion: o.GetResourceVersion(),
	}
}
