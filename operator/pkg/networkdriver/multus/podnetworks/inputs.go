// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

// inputs lets the controllers read the webhook's cache, which has a different lifetime. A read waits until that cache
// is filled.
type inputs struct {
	current concurrency.Watchable[client.Reader]
}

func (i *inputs) filled() bool {
	reader, _ := i.current.Get()
	return reader != nil
}

func (i *inputs) read(ctx context.Context, read func(client.Reader) error) error {
	for {
		reader, changed := i.current.Get()
		if reader != nil {
			return read(reader)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Get implements [client.Reader].
func (i *inputs) Get(ctx context.Context, key client.ObjectKey, object client.Object, opts ...client.GetOption) error {
	return i.read(ctx, func(r client.Reader) error { return r.Get(ctx, key, object, opts...) })
}

// List implements [client.Reader].
func (i *inputs) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	return i.read(ctx, func(r client.Reader) error { return r.List(ctx, list, opts...) })
}
