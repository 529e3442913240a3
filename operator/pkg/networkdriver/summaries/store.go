// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package summaries follows objects of which the operator keeps only a summary, outside the manager's cache.
package summaries

import (
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
)

// Sink holds summaries by the key of their object, which is NAME or NAMESPACE/NAME. A reflector makes one call at a
// time, and the first one is Reset.
type Sink[V any] interface {
	// Reset replaces all summaries after a list. The sink may keep the map.
	Reset(all map[string]V)
	Put(key string, summary V)
	Remove(key string)
}

// Store is a reflector's store that passes a summary V of each object T to a sink.
type Store[T, V any] struct {
	summarize func(*T) V
	sink      Sink[V]
}

var _ cache.TransformingStore = Store[metav1.PartialObjectMetadata, string]{}

// NewStore returns a store that keeps nothing itself.
func NewStore[T, V any](summarize func(*T) V, sink Sink[V]) Store[T, V] {
	return Store[T, V]{summarize: summarize, sink: sink}
}

// summarized stands for an object. The reflector needs the metadata for the key.
type summarized[V any] struct {
	metav1.ObjectMeta
	summary V
}

func (s *summarized[V]) key() string { return cache.MetaObjectToName(s).String() }

func (s Store[T, V]) read(object any) (*summarized[V], error) {
	if done, ok := object.(*summarized[V]); ok {
		return done, nil
	}
	whole, ok := object.(*T)
	if !ok {
		return nil, fmt.Errorf("the watch of %T got a %T", whole, object)
	}
	name, err := cache.ObjectToName(object)
	if err != nil {
		return nil, err
	}
	return &summarized[V]{metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name}, s.summarize(whole)}, nil
}

// Transformer keeps the reflector from buffering whole objects while the API server streams a list.
func (s Store[T, V]) Transformer() cache.TransformFunc {
	return func(object any) (any, error) { return s.read(object) }
}

// Add implements [cache.ReflectorStore].
func (s Store[T, V]) Add(object any) error { return s.Update(object) }

// Update implements [cache.ReflectorStore].
func (s Store[T, V]) Update(object any) error {
	updated, err := s.read(object)
	if err != nil {
		return err
	}
	s.sink.Put(updated.key(), updated.summary)
	return nil
}

// Delete implements [cache.ReflectorStore].
func (s Store[T, V]) Delete(object any) error {
	key, err := cache.MetaNamespaceKeyFunc(object)
	if err != nil {
		return err
	}
	s.sink.Remove(key)
	return nil
}

// Replace implements [cache.ReflectorStore].
func (s Store[T, V]) Replace(objects []any, _ string) error {
	all := make(map[string]V, len(objects))
	for _, object := range objects {
		listed, err := s.read(object)
		if err != nil {
			return err
		}
		all[listed.key()] = listed.summary
	}
	s.sink.Reset(all)
	return nil
}

// Resync implements [cache.ReflectorStore].
func (s Store[T, V]) Resync() error { return nil }
