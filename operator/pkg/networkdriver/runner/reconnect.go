// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package runner

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/cilium/hive/cell"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/client/relist"
	"github.com/cilium/networkdriver/pkg/k8s/crdschema"
)

var errReconnected = errors.New("the connection to the API server was lost, so etcd may have been restored")

// failOnReconnect returns an error once a lost connection to the API server is back. That ends the term. New lists
// would not be enough, because controllers remember resource versions and generations, which a restore reuses.
//
// It watches an object that hardly changes, since the API server also closes a busy watch whose client falls behind.
func failOnReconnect(ctx context.Context, config *rest.Config) error {
	api, err := metadata.NewForConfig(config)
	if err != nil {
		return err
	}
	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	crds := api.Resource(crdschema.Resource)
	list := func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return crds.List(ctx, o) }
	follower := client.Follower[*metav1.PartialObjectMetadata]{
		Logger:      slog.New(slog.DiscardHandler), // The check of the CRDs reports the same failures.
		Name:        v2alpha1.Resource(v2alpha1.NodeConfigResource).String(),
		ListWatcher: client.ListWatcher{List: relist.Notifying(list, cancel), Watch: crds.Watch},
		Changed:     func(*metav1.PartialObjectMetadata) {},
		Backoff:     wait.Backoff{Duration: time.Second},
	}
	health, _ := cell.NewSimpleHealth()
	if err := follower.Run(watching, health); err != nil || ctx.Err() != nil {
		return err
	}
	return errReconnected
}
